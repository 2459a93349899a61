"""Non-interactive ssh. Data start after a delimiter line, because login scripts such as ~/.bashrc may print text."""

import re
import shlex
from typing import NamedTuple

from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed, run

# Never prompts, and reports only errors. Append the host and the remote command.
SSH = "ssh -oBatchMode=yes -oLogLevel=ERROR -oConnectTimeout=5 -oServerAliveInterval=5 -oServerAliveCountMax=3".split()
SSH_FAILED = 255  # ssh's exit status when it cannot connect, or loses the connection
NOT_RUN = "the login shell did not run the command: check that shell and its startup files"
MARK = "::kisscluster::"
# Prefix for an ssh whose output is streamed. `read` consumes nothing beyond the end of its line.
SKIP = f"until ! read -r line || [[ $line = *{MARK} ]]; do :; done; exec cat"
STREAM = ("bash", "-c", f'exec "${{@:1:$#-1}}" "echo {MARK}; ${{!#}}" > >({SKIP})', "bash")


class Reply(NamedTuple):
    result: Completed
    has_begun: bool  # the delimiter has arrived. Otherwise the login has failed, with SSH_FAILED or TIMEOUT


def in_sh(script: str) -> str:
    """A remote command that runs `script` in sh, also if the login shell is fish or csh.

    Within single quotes, fish interprets a backslash, and csh an exclamation mark or a newline.
    """
    if "\n" in script:
        one_line = script.replace("\\", r"\\").replace("\n", r"\n")
        script = f'eval "$(printf %b {shlex.quote(one_line)})"'
    escaped = re.sub(r"(['\\!])", r"'\\\1'", script)
    return f"exec sh -c '{escaped}'"


def ask(ssh: list[str], script: str, timeout: float, given: str = "") -> Reply:
    """Run `script` by the command `ssh`, with `given` on stdin. Keep only the script's own output."""
    done = run([*ssh, in_sh(f"echo {MARK}; echo {MARK} >&2; {script}")], timeout, given, group=True, partial=True)
    if f"{MARK}\n" in done.stdout:
        return Reply(Completed(done.status, after_delimiter(done.stdout), after_delimiter(done.stderr)), True)
    why = (done.message or f"ssh exited with {done.status}") if done.status else NOT_RUN
    return Reply(Completed(Exit.TIMEOUT if done.status == Exit.TIMEOUT else SSH_FAILED, "", why), False)


def after_delimiter(text: str) -> str:
    """Without the delimiter the remote command never ran, so keep everything."""
    before, mark, after = text.partition(f"{MARK}\n")
    return after if mark else before
