"""/etc/drbd.d/global_common.conf as the playbook `install` writes it."""

import importlib
import re
from pathlib import Path

PATH = "/etc/drbd.d/global_common.conf"
TEMPLATE = Path(__file__).parents[2] / "ansible/roles/kisscluster/templates/global_common.conf.j2"


def installed(cable: int = 125, **variables: object) -> str:
    """`cable`: MiB/s of the storage link."""
    jinja2 = importlib.import_module("jinja2")
    environment = jinja2.Environment(trim_blocks=True, keep_trailing_newline=True, undefined=jinja2.ChainableUndefined)
    return str(environment.from_string(TEMPLATE.read_text()).render(kisscluster_cable=cable, **variables))


def with_secret(secret: str) -> str:
    return installed(kisscluster_authentication=["cram-hmac-alg sha256;", f'shared-secret "{secret}";'])


def with_checksums(cable: int = 125) -> str:
    """As on nodes with SSDs. Without checksums, the file is that of version 0.4."""
    return installed(cable, kisscluster_with_checksums=["sha256"])


def of_version_0_3(cable: int = 125) -> str:
    return re.sub(r"(?m)^ *(al-extents|max-buffers) \d+;\n", "", installed(cable))
