"""Check the names and values of a node's variables, without connecting to it.

Ansible's own check ignores unknown names, and takes any value for a string: an empty one becomes the word None.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from datetime import date
from difflib import SequenceMatcher
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from ansible.errors import AnsibleError
from ansible.plugins.action import ActionBase

Options = Mapping[str, Mapping[str, Any]]
ROLES = Path(__file__).parents[2] / "roles"
PASSWORD = "kisscluster_backup_password"
SECRET = {PASSWORD, "kisscluster_fence", "kisscluster_power_on", "kisscluster_backup", "kisscluster_repository",
          "kisscluster_restic_env"}
NUMBERS = {"kisscluster_hardware", "kisscluster_fence_timeout"}  # strings only so that they can be ""
ALIKE = 0.85  # backups_keep and backup_keep are, storage_net and storage_mtu are not
NOTHING, TRUTH, NUMBER = "empty, or a comment after #", "true or false", "a number"
# A value from a vault is no `str`, so this lists what is not text
KINDS = {type(None): NOTHING, bool: TRUTH, int: NUMBER, float: NUMBER, date: "a date", list: "a list",
         dict: "a mapping"}


class Remark(NamedTuple):
    text: str
    stops: bool


def known_options() -> Options:
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    roles = [yaml.load(path.read_bytes(), loader) for path in sorted(ROLES.glob("*/meta/argument_specs.yml"))]
    return {name: option for role in roles for name, option in role["argument_specs"]["main"]["options"].items()}


def results_of_roles() -> set[str]:
    """The variables that an earlier playbook of the same run may have left."""
    text = "".join(path.read_text("utf-8") for path in ROLES.glob("*/tasks/*.yml"))
    return {*re.findall(r"register: (\w+)", text), *re.findall(r"(?m)^ +(\w+):", text)}


def likeness(one: str, other: str) -> float:
    """From 0 to 1. Swapped letters or words do not count."""
    return 1.0 if sorted(one) == sorted(other) else SequenceMatcher(None, one, other).ratio()


def judge_name(name: str, known: Collection[str], used: Collection[str]) -> Iterator[Remark]:
    """For an unknown name. `used`: the names in the templates of other variables, which are no typing errors."""
    prefix, _, rest = re.sub(r"\W", "_", name.lower()).partition("_")
    roles = tuple(f"{role}_" for role in {one.partition("_")[0] for one in known} if likeness(prefix, role) >= ALIKE)
    scores = [(likeness(rest, one.partition("_")[2]), one) for one in known if one.startswith(roles)]
    score, nearest = max(scores, default=(0.0, ""))
    is_own = name in used or re.match(rf"{nearest}[_\d]", name)  # such as kisscluster_production_ip
    if score >= ALIKE and not is_own:
        yield Remark(f"{name}: no such variable: expected {nearest}. If it is your own, rename it.", stops=True)
    elif prefix == "kisscluster":
        yield Remark(f"{name} is no setting of KISScluster. The nearest one is {nearest}.", stops=False)


def kind_of(value: object) -> str:
    """Empty for text."""
    return next((words for kind, words in KINDS.items() if isinstance(value, kind)), "")


def means_none(name: str, value: object, option: Mapping[str, Any]) -> bool:
    """An optional text may be left empty, or be `no`. The fence command would become the word False."""
    is_optional = not option.get("required") and not option.get("default") and name not in NUMBERS
    return is_optional and (value is None if name == "kisscluster_fence" else not value)


def judge_passwords(name: str, value: object) -> Iterator[Remark]:
    """No key is shown: without a blank after its colon, it includes the password."""
    if not isinstance(value, dict):
        yield Remark(f'{name}: expected a mapping, such as {{board: "..."}}.', stops=True)
        return
    for number, (file, password) in enumerate(value.items(), 1):
        if not re.fullmatch(r"\w[\w.-]*", str(file)):
            yield Remark(f"{name}: entry {number}: expected a name of letters, digits, _, . and -.", stops=True)
        elif kind_of(password) or not password:
            yield Remark(f"{name}: entry {number}: YAML reads the value as {kind_of(password) or 'empty'}:"
                         " expected the password in quotes.", stops=True)


def judge_value(name: str, value: object, option: Mapping[str, Any]) -> Iterator[Remark]:
    kind = kind_of(value)
    if name == "kisscluster_passwords":
        yield from judge_passwords(name, value)
    elif name == PASSWORD and kind:
        # A number may be the right password of an installed pair. tasks/backup.yml refuses it as a new one.
        yield Remark(f"{name}: YAML reads the value as {kind}: expected the password in quotes. If the nodes have"
                     " /etc/kisscluster/backup.password, only the text in that file opens the backups.",
                     stops=kind != NUMBER)
    elif option["type"] == "str" and kind not in ("", NUMBER) and not means_none(name, value, option):
        shown = "" if name in SECRET or value is None else f" ({value})"
        expected = NUMBER if name in NUMBERS else "text in quotes"
        yield Remark(f"{name}: YAML reads the value as {kind}{shown}: expected {expected}.", stops=True)
    elif option.get("elements") == "str" and value:
        for item in filter(kind_of, value if isinstance(value, list) else [value]):
            yield Remark(f"{name}: YAML reads an item as {kind_of(item)} ({item}): expected text in quotes.",
                         stops=True)


def names_in_templates(value: object) -> set[str]:
    if isinstance(value, str):
        return set(re.findall(r"\w+", value)) if "{{" in value or "{%" in value else set()
    if isinstance(value, dict):
        value = list(value.values())
    return {name for item in value for name in names_in_templates(item)} if isinstance(value, list) else set()


class ActionModule(ActionBase):  # type: ignore[misc]
    _requires_connection = False

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        variables, options = task_vars or {}, known_options()
        hosts = [variables["hostvars"].raw_get(node) for node in variables["groups"]["kisscluster"]]
        used = names_in_templates(hosts)
        unknown = sorted(set(map(str, variables)) - set(options) - results_of_roles())
        remarks = [remark for name in unknown for remark in judge_name(name, options, used)]
        for name in sorted(set(options) & set(variables)):
            with suppress(AnsibleError):  # it needs facts or a vault; the task that uses it reports an error
                remarks += judge_value(name, self._templar.template(variables[name]), options[name])
        # An inventory that has installed a pair must still upgrade it, and manage its guests
        errors = [remark.text for remark in remarks if remark.stops and not variables.get("inventory_only_warns")]
        result = {"changed": False, "warnings": [remark.text for remark in remarks if remark.text not in errors]}
        if errors:
            result |= {"failed": True, "msg": " ".join(["The inventory is wrong, so nothing was done.", *errors])}
        return result
