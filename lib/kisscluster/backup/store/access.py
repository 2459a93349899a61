"""Whether this node can reach a store."""

from kisscluster.backup.store import location
from kisscluster.base.exits import Failure


def problem(text: str) -> str:
    """Why this node cannot use the store, or ""."""
    store = location.Store.parse(text)
    try:
        if store.host:
            store.ask("true")
        else:
            location.check(store)
    except Failure as failure:
        return str(failure)
    return ""
