"""/etc/drbd.d/global_common.conf as the playbook `install` writes it."""

from functools import cache

from kisscluster.cluster.decide.drbd_config import with_option
from tests.released.offer import modules

PATH = "/etc/drbd.d/global_common.conf"


@cache
def _module():
    return modules()["drbd_common"]


def installed(cable: int = 125, agreed: dict[str, str] | None = None, text: str = "") -> str:
    """`cable`: MiB/s of the storage link. `text`: the file before."""
    return str(_module().installed(text, cable, agreed or {}))


def on_ssds() -> str:
    """With the short queue for resyncs."""
    return str(modules()["drbd_queue"].with_queue(installed(), ssds=True))


def with_secret(secret: str) -> str:
    return installed(agreed={"cram-hmac-alg": "sha256", "shared-secret": secret})


def with_checksums(cable: int = 125) -> str:
    """As on nodes with SSDs. Without checksums, the options are those of version 0.4."""
    return installed(cable, {"csums-alg": "sha256"})


def of_version_0_3(cable: int = 125) -> str:
    return with_option(with_option(installed(cable), "disk al-extents", None), "net max-buffers", None)
