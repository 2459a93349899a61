"""Non-interactive ssh. Data start after a delimiter line, because login scripts such as ~/.bashrc may print text."""

from kisscluster.base.run import Completed, run

# Never prompts, and reports only errors. Append the host and the remote command.
SSH = "ssh -oBatchMode=yes -oLogLevel=ERROR -oConnectTimeout=5 -oServerAliveInterval=5 -oServerAliveCountMax=3".split()
MARK = "::kisscluster::"
# Prefix for an ssh whose output is streamed. `read` consumes nothing beyond the end of its line.
SKIP = f"until ! read -r line || [[ $line = *{MARK} ]]; do :; done; exec cat"
STREAM = ("bash", "-c", f'exec "${{@:1:$#-1}}" "echo {MARK}; ${{!#}}" > >({SKIP})', "bash")


def ask(words: list[str], timeout: float, given: str = "") -> Completed:
    """Run the ssh command `words` with `given` on stdin. Keep only the output of its last item, the remote command."""
    *ssh, line = words
    done = run([*ssh, f"echo {MARK}; sh -c 'echo {MARK} >&2'; {line}"], timeout, given, group=True)
    return done._replace(stdout=after_delimiter(done.stdout), stderr=after_delimiter(done.stderr))


def after_delimiter(text: str) -> str:
    """Without the delimiter the remote command never ran, so keep everything."""
    before, mark, after = text.partition(f"{MARK}\n")
    return after if mark else before
