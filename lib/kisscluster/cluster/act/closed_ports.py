"""Keep the table of decide/port_rules.py loaded. No other table is touched."""

from kisscluster.base.config import Config
from kisscluster.base.run import Runner
from kisscluster.cluster.decide.port_rules import TABLE, covers
from kisscluster.cluster.observe import ports


def close_ports(runner: Runner, config: Config) -> str:
    """Load the table if it is missing or outdated. Return the error, or "".

    An error must not keep a disk down. The housekeeping tries again, and reports it.
    """
    wanted = ports.wanted_table(runner, config)
    if not wanted:
        return ""
    loaded = runner.query("nft", "list", "table", *TABLE.split()).stdout
    if covers(loaded, wanted) and covers(wanted, loaded):
        return ""
    # One transaction, so no port is open in between. `delete` alone fails if the table is missing.
    ended = runner.do("nft", "-f", "-", given=f"add table {TABLE}\ndelete table {TABLE}\n{wanted}")
    return f"nft: {ended.status}: {ended.message}" if ended.status else ""
