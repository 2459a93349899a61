"""How kc-quorum and kc-failover print the decision. kc-log parses this line."""

from kisscluster.base.cli import Call
from kisscluster.cluster.decide.quorum import Decision, exit_status


def report_decision(call: Call, decision: Decision, is_new: bool = False) -> None:
    """A decision without quorum is the reason for the exit status. Any other is printed if new, or in a dry run."""
    as_error, as_remark = (call.error, call.log) if is_new else (call.refuse, call.explain)
    report = as_error if exit_status(decision) else as_remark
    report(f"decision: {decision.kind}: {decision.reason}")
