"""The key that both nodes share."""

import os

from kisscluster.base.config import Config
from kisscluster.base.config_text import contents
from kisscluster.base.exits import Exit, Failure


def read_secret(file: str, copy: str | None = None) -> bytes:
    """Read the shared key, from `copy` if systemd provides one (LoadCredential=). Raises Failure if it is unusable."""
    try:
        mode = os.stat(file).st_mode & 0o777
        key = contents(copy or file)[:4096].strip()
    except FileNotFoundError:
        raise Failure(Exit.CONFIG, f"{file}: not found: expected the shared key, make it with kc-keygen") from None
    if mode & 0o077:
        raise Failure(Exit.CONFIG, f"{file}: mode {mode:04o}: expected 0600, nobody but root may read it")
    if len(key) < 32:
        raise Failure(Exit.CONFIG, f"{file}: {len(key)} characters: expected at least 32, make it with kc-keygen")
    return key


def heartbeat_digest(config: Config, key: bytes) -> str:
    """Return a digest of the secret and the settings that kc-heartbeat reads at startup."""
    import hmac  # loads OpenSSL, which kc-status does not need

    nodes = [(node.name, node.production, node.storage) for node in config.nodes]
    timing = (config.interval, config.deadtime, config.settle, config.hang_timeout)
    settings = (config.cluster, config.ping, config.port, *timing, nodes, config.me.name)
    return hmac.digest(key, repr(settings).encode(), "sha256").hex()[:8]
