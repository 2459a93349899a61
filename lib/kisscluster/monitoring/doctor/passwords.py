"""Find passwords that every user of the node can read. A finding names the place, and never the password."""

import glob
import os
import re
import shlex
from collections.abc import Iterator
from contextlib import suppress

from kisscluster.base.config import Config, vm_files
from kisscluster.base.config_text import as_text, contents
from kisscluster.base.permissions import is_public
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state import system_path
from kisscluster.cluster.for_tools.fence_check import PATH

APT_SOURCE = "/etc/apt/sources.list.d/kisscluster.sources"
# Neither empty, nor a variable, a command's output, a path, a switch of QEMU, or what a backup has masked
LITERAL = r"""\\?["']?(?!(?:on|off|yes|no|true|false)\b|\*\*\*)[^\s"'`$/\\,;]"""
# If a text has the first pattern, then the second is a password. A program and its options may be on different lines.
# An option counts also with a variable as its value, because command lines are public.
PASSWORDS = (
    ("", r"://[^/:\s]*:(?!\*\*\*@|\d+/)\S+@"),
    ("", rf"(?i)(?:pass(?:word|wd|phrase)|(?<![a-z])(?:pass|pwd?)|token|(?<!-)secret|api_?key)={LITERAL}"),
    ("", r"--(?:password|community)[ =]|\bsshpass +-p"),
    ("", r"""\bsecret,\S*\bdata=(?!\*\*\*)"""),
    (r"qom-type|-blockdev", rf"""(?i)(?:passw(?:or)?d|(?<!-)secret|"data)\\?"\s*:\s*(?=\\?"){LITERAL}"""),
    ("", r"iscsi://[^%/@\s]*%(?!\*\*\*@)[^@\s]{1,255}@"),
    (r"\bipmitool\b", r"""(?<!grep)(?<!show)[\s"']-P"""),
    (r"\bipmipower\b|\bfence_(?!timeout)", r"""(?<!mkdir)(?<!ssh)[\s"']-p"""),
    (r"\bsnmpset\b", r"(?<!sh)\s-[cAX]"),
    (
        r"\b(?:curl|wget)\b",
        r"\s(?:-[a-zA-Z]*u|--user) *\S+:\S|(?i:authorization):|https?://\S*(?:hooks?\b\S*/|/bot\d+:)\w",
    ),
)
PASSWORD_FILE = rf"""(?:(?<!test)(?<!\[) -f| -K|--netrc-file|(?i:pass[\w-]*)=["']?(?:\$\()?cat) +["']?({PATH})"""


def lines_with_password(text: str) -> list[int]:
    patterns = [pattern for program, pattern in PASSWORDS if re.search(program, text)]
    return [number for number, line in enumerate(text.split("\n"), 1) if any(re.search(one, line) for one in patterns)]


def _text(file: str) -> str:
    """Empty for a compiled program."""
    with suppress(OSError):
        if os.path.isfile(file) and b"\0" not in (data := contents(file)):
            return as_text(data)
    return ""


def find_public_passwords(config: Config) -> Iterator[Problem]:
    etc, definitions = glob.escape(os.path.dirname(config.file)), glob.escape(config.definitions)
    commands = "\n".join(command for node in config.nodes for command in (node.fence, node.power_on))
    # A package's fence agent has no password, but its help looks like one
    scripts = [system_path(file) for file in re.findall(PATH, commands) if not re.match(r"/usr/(?!local/)", file)]
    scripts += glob.glob(f"{etc}/notify.d/*")
    stored = {*glob.glob(f"{etc}/passwords/*"), *map(system_path, re.findall(PASSWORD_FILE, commands))}
    for file in filter(is_public, sorted(stored)):
        yield problem("setup:password_file", config.me.name, file=shlex.quote(file))
    copies = glob.glob(f"{glob.escape(config.file)}?*")  # an editor's, or dpkg's
    settings = [config.file, *copies, *vm_files(config), *glob.glob(f"{definitions}/**/*.yml", recursive=True)]
    for file in filter(is_public, sorted({*settings, *scripts, system_path(APT_SOURCE)} - stored)):
        if lines := lines_with_password(_text(file)):
            yield problem("setup:password", config.me.name, file=shlex.quote(file), lines=", ".join(map(str, lines)))
