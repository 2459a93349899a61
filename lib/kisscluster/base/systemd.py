"""systemctl calls. Jobs are queued without waiting, unless a user waits for the result."""

from kisscluster.base.run import Completed, Runner

FENCE = "kc-fence.service"
SANDBOX_SCOPE = "kc-prove.scope"  # the boot test runs here
NOT_LOADED = 5  # exit status of systemctl


def unit(kind: str, name: str) -> str:
    return f"kc-{kind}@{name}.service"


def enqueue(runner: Runner, verb: str, units: list[str]) -> Completed:
    """Queue one job per unit. A later job for a unit replaces an earlier one."""
    done = runner.do("systemctl", "--no-block", verb, *units) if units else Completed(0, "", "")
    # A scope is unloaded as soon as it ends. The other units were still stopped.
    return Completed(0, "", "") if verb == "stop" and done.status == NOT_LOADED else done


def wait_for(runner: Runner, verb: str, name: str, timeout: float | None = None) -> Completed:
    return runner.do("systemctl", verb, name, timeout=timeout)
