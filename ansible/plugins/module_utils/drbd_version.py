"""Whether a kernel has the DRBD that guests need. DRBD 9 may call itself 8.4.11 (docs/dev/drbd.md, "Versions").

The collection and the package share this file by a link, so it imports from neither.
"""

import re

ONLY_IN_9 = ("drbd_transport_tcp", "protocol_version_min")  # a module, and a parameter


def version_in(text: str) -> str:
    """`text`: the start of /proc/drbd, or modinfo's output and the modules' file names. Empty without DRBD."""
    found = re.search(r"^version:.* core: *(\S+)", text, re.M) or re.search(r"^version: *(\S+)", text, re.M)
    version = found[1] if found else ""
    is_disguised = not version.startswith("9.") and any(sign in text for sign in ONLY_IN_9)
    return "9" if is_disguised else version


def unfit_drbd(version: str) -> str:
    """Such as "DRBD 9" or "no DRBD". Empty for 8.4."""
    if version.startswith("8.4."):
        return ""
    return f"DRBD {version}" if version else "no DRBD"
