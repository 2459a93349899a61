"""An import path that the Ansible collection uses, in every release since 0.5."""

from kisscluster.cluster.act.resync_checksums import switch

__all__ = ["switch"]
