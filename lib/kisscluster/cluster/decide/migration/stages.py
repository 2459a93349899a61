"""The stages of a migration: as migration/VM and --json have them, and as people read them."""

REQUESTED, COPYING, HANDED_OVER, UNDER_WAY = "asked", "moving", "handed over", "is moved"
WORDING = {
    REQUESTED: "migrating: preparing",
    COPYING: "migrating",
    HANDED_OVER: "migrating: switchover",
    UNDER_WAY: "migrating",
    "failed": "migration failed",
}


def describe_stage(record: str) -> str:
    """Reword "STAGE" or "STAGE: DETAILS"."""
    stage, colon, details = record.partition(":")
    return WORDING.get(stage, stage) + colon + details
