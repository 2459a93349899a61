"""The manual's commands, playbooks, variables, definitions and links are valid."""

from __future__ import annotations

import re
import shlex
from functools import cache

import pytest
import yaml

from kisscluster.base.config import Config
from kisscluster.cluster.decide.migration.protocol import FIRST_PORT, PORTS
from kisscluster.cluster.decide.start_order import MAX_GUESTS
from tests.lint.documents import DOCUMENTS, PROSE, dead_links, typed
from tests.lint.project import COMMANDS, LIB, ROOT, section, text
from tests.released.commands import parser
from tests.unit.configure.planned import confs, planned

LINKING = ["README.md", "CONTRIBUTING.md", *(str(page.relative_to(ROOT)) for page in (ROOT / "docs").rglob("*.md"))]
PLAYBOOKS = {f"kisscluster.pair.{path.stem}" for path in (ROOT / "ansible/playbooks").glob("*.yml")}
OF_ANSIBLE = {"-i", "-e", "--check", "--diff", "--limit"}
SOURCES = ("lib", "ansible", "tests")
VARIABLE = r"\b(?:kisscluster|vms|upgrade)_[a-z_]+\b"


@cache
def variables() -> set[str]:
    specified = (path.read_text() for path in (ROOT / "ansible/roles").glob("*/meta/argument_specs.yml"))
    return {name for spec in specified for name in re.findall(rf"^ +({VARIABLE}):$", spec, re.M)}


of_command = cache(parser)


@pytest.mark.parametrize("document", DOCUMENTS)
def test_documented_command_lines_parse(document: str) -> None:
    for program, *words in typed(document):
        if program != "ansible-playbook":
            assert program in COMMANDS
            if words:  # or it is only named
                of_command(program).parse_args(words[: words.index(">") if ">" in words else None])
            continue
        given = {word.split("=")[0] for word in words if re.match(r"--?[A-Za-z]", word)}
        extra = {word.split("=")[0] for before, word in zip(words, words[1:], strict=False) if before == "-e"}
        assert given <= OF_ANSIBLE and PLAYBOOKS & set(words) and extra <= variables(), words


@pytest.mark.parametrize("document", PROSE)
def test_documented_ansible_variables_exist(document: str) -> None:
    assert set(re.findall(rf"`(?:-e )?({VARIABLE})", text(document))) <= variables()


@pytest.mark.parametrize("document", LINKING)
def test_links_in_the_manual_lead_to_existing_files_and_headings(document: str) -> None:
    assert not dead_links(ROOT / document)


@pytest.mark.parametrize("document", ["docs/dev/code.md", "docs/dev/data-safety.md"])
def test_documented_functions_exist(document: str) -> None:
    """`cluster/decide/safety_rules.may_give_up`: the module has it."""
    found = re.findall(r"`((?:\w+/)+\w+)\.(?!py`)(\w+)`", text(document))
    named = [(module, name) for module, name in found if (LIB / module.partition("/")[0]).is_dir()]
    assert len(named) > 10
    for module, name in named:
        source = text(LIB / f"{module}.py")
        assert re.search(rf"^ *(?:def |class |){name}\b(?=[(:]| =)", source, re.M), f"{module}.{name}"


def test_every_safety_rule_in_the_manual_names_a_function() -> None:
    rules = re.findall(r"^### ([^\n]*)(.*?)(?=^##)", text("docs/dev/data-safety.md"), re.M | re.S)
    assert len(rules) > 10
    assert not [title for title, rule in rules if not re.search(r"`(?:\w+/)+\w+\.\w+`", rule)]


def test_manual_sections_cited_in_code_comments_exist() -> None:
    """`docs/dev/drbd.md, "Fencing"`: the page has that section."""
    sources = [file.read_text(errors="replace") for folder in SOURCES for file in (ROOT / folder).rglob("*.py")]
    named = {found for source in sources for found in re.findall(r'docs/([\w/-]+\.md), "([^"]+)"', source)}
    assert len(named) > 10
    for page, title in named:
        assert re.search(rf"^#+ {re.escape(title)}$", text(f"docs/{page}"), re.M), f"docs/{page}: {title}"


def test_documented_ports_and_maximum_number_of_guests_match_the_code() -> None:
    ports, port = (
        f"{FIRST_PORT} to {FIRST_PORT + PORTS - 1}",
        f"UDP {Config._field_defaults['port']}",
    )
    firewall = text("docs/networks.md")
    assert f"TCP {ports}" in firewall and port in firewall
    assert f"at most {MAX_GUESTS} guests" in text("README.md")


def test_index_links_to_every_page_for_administrators() -> None:
    linked = set(re.findall(r"\]\(([\w-]+\.md)", text("docs/index.md")))
    assert linked == {page.name for page in (ROOT / "docs").glob("*.md")} - {"index.md"}


def test_the_readmes_figures_match_the_performance_page() -> None:
    (paragraph,) = re.findall(r"^Its programs take (?:.+\n)+", text("README.md"), re.M)
    figures = re.findall(r"\b\d+(?:\.\d+)? (?:s|MiB)\b", paragraph)
    assert len(figures) > 1 and all(figure in text("docs/performance.md") for figure in figures)


def test_lint_helper_finds_the_command_lines_in_the_manuals_page_on_guests() -> None:
    shown = [" ".join(words) for words in typed("docs/guests.md")]
    assert len(shown) > 15 and "kc-configure --check" in shown


def test_example_guest_definitions_in_the_manual_are_accepted_by_kc_configure() -> None:
    """Its guests are taken together, with its defaults.yml."""
    page = text("docs/guests.md")
    (defaults,) = re.findall(r"printf '%s\\n' (.*) > defaults.yml", page)
    common = {"pool": "vg0", **yaml.safe_load("\n".join(shlex.split(defaults)))}
    files = [yaml.safe_load(block) for block in re.findall(r"^(?: {4}\w+: .*\n){2,}", page, re.M)]
    assert len(files) == 4
    definitions = {f"vm{number}": {**common, **one} for number, one in enumerate(files)}
    assert len(confs(planned(definitions))) == 4


def test_example_guest_definition_in_the_man_page_is_accepted_by_kc_configure() -> None:
    example = "".join(re.findall(r"^\w+: .*\n", section(ROOT / "man/kisscluster-vm.5", "EXAMPLES"), re.M))
    assert len(confs(planned({"db": {"pool": "vg0", **yaml.safe_load(example)}}))) == 1
