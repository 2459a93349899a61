"""What the playbooks put into /etc/drbd.d/global_common.conf. An administrator's values stay."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from .drbd_config import OPTIONS, common_options, has_common, options, with_option
from .whole_file import replace

DRBDADM = "/lib/drbd/drbdadm-84"  # the tool of DRBD 8.4, whatever module is loaded
EXTENTS = 6433  # the most that meta-data of the usual size hold
DEFAULT_RATE, GIGABIT = 100, 125  # MiB/s; the first is DRBD's c-max-rate
MIB_PER_UNIT = {"": 1 / 1024, "k": 1 / 1024, "m": 1, "g": 1024}
SECRET = "shared-secret"
AGREED = (SECRET, "cram-hmac-alg", "csums-alg", "verify-alg", "data-integrity-alg")  # or the nodes do not connect
OF_DEBIAN = {"global usage-count", "global udev-always-use-vnr"}
# The common options also hold for thin volumes, which must be trimmed.
NEW_FILE = f"""\
# KISScluster needs DRBD's protocol, fencing, timeouts and handlers as they stand here. Its installation resets them.
# It keeps your other options, and your values for speed. See /usr/share/doc/kisscluster/drbd.md.
global {{
  usage-count no;
}}
common {{
  protocol C;
{OPTIONS.replace(" discard-zeroes-if-aligned no;", "")}}}
"""
NEEDED = {key.removeprefix("common "): value for key, value in options(NEW_FILE).items() if key not in OF_DEBIAN}
TWO_PRIMARIES = "allow-two-primaries"  # only a migration sets it
# By the link's MiB/s. 1 Gbit/s is also the guess for a slower link or none; releases up to 0.6 wrote the other two.
# Together the three values are ours, not the administrator's.
GUESSED = {
    GIGABIT: {"c-max-rate": "125M", "c-min-rate": "41M", "max-buffers": "8000"},
    12: {"c-max-rate": "12M", "c-min-rate": "4M", "max-buffers": "2048"},
    1: {"c-max-rate": "1M", "c-min-rate": "1M", "max-buffers": "2048"},
}


def mib_per_second(rate: str) -> float | None:
    found = re.fullmatch(r"(\d+)([kmg]?)", rate.lower())
    return int(found[1]) * MIB_PER_UNIT[found[2]] if found else None


def max_rate(text: str, default: float = DEFAULT_RATE) -> float:
    """The limit of a resync, in MiB/s."""
    return mib_per_second(common_options(text).get("c-max-rate", "")) or default


def _with_defaults(text: str, defaults: Mapping[str, object]) -> str:
    for key, value in defaults.items():
        if key.split()[-1] not in common_options(text):
            text = with_option(text, key, str(value))
    return text


def with_speed(text: str) -> str:
    """Ten times a second DRBD requests at most half of max-buffers, so each MiB/s of a resync needs 52 pages.

    The upper limit is 128 MiB for each disk.
    """
    buffers = min(max(int(max_rate(text) * 64), 2048), 32768)
    return _with_defaults(text, {"net max-buffers": buffers, "disk al-extents": EXTENTS})


def installed(text: str, cable: int, agreed: Mapping[str, str]) -> str:
    """`cable`: MiB/s of the storage link. `agreed`: the pair's values of AGREED."""
    if options(text).keys() <= OF_DEBIAN:
        text = NEW_FILE
    elif not has_common(text):
        text += "\ncommon { }\n"
    present = common_options(text).items()
    outdated = next((guess for speed, guess in GUESSED.items() if speed != cable and guess.items() <= present), {})
    for name in (TWO_PRIMARIES, *outdated):
        text = with_option(text, name, None)
    for key, value in (NEEDED | {f"net {name}": agreed.get(name) for name in AGREED}).items():
        text = with_option(text, key, value)
    busy = max(min(int(max_rate(text, cable)) // 3, 100), 1)  # while the guest uses its disk
    rates = {"disk c-fill-target": "1M", "disk c-min-rate": f"{busy}M", "disk c-max-rate": f"{cable}M"}
    return with_speed(_with_defaults(text, rates))


def overruled(text: str) -> list[str]:
    """The needed options to which the file gives another value."""
    found, needed = common_options(text), common_options(NEW_FILE) | {TWO_PRIMARIES: "no"}
    return [name for name, value in needed.items() if found.get(name, value) != value]


def read(file: Path) -> str:
    return file.read_bytes().decode("latin-1") if file.exists() else ""  # keeps comments of any encoding


def syntax_error(module: AnsibleModule, file: Path) -> str:
    """drbdadm's complaint, without the secret."""
    status, _, errors = module.run_command([DRBDADM, "-c", str(file), "dump"])
    for secret in re.findall(rf'{SECRET}\s+"?([^\s";]+)', read(file)):
        errors = errors.replace(secret, "...")
    return (str(errors).strip() or f"exit status {status}") if status else ""


def write(module: AnsibleModule, file: Path, text: str) -> None:
    """One error in this file would stop every call of drbdadm, so drbdadm reads the new text first."""

    def check(draft: Path) -> None:
        if error := syntax_error(module, draft):
            module.fail_json(msg=f"{file} is unchanged, because drbdadm refuses the new options: {error}")

    replace(module, file, text.encode("latin-1"), check)
