"""Replace a file as a whole."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule


def replace(module: AnsibleModule, file: Path, data: bytes, check: Callable[[Path], None] | None = None) -> None:
    """The file keeps its mode. `check` gets the draft first, and fails the module if that is wrong."""
    draft = file.with_name(f".{file.name}.new")
    module.add_cleanup_file(str(draft))
    draft.unlink(missing_ok=True)  # an older one may be public
    draft.touch(0o600)  # the data may hold a secret
    with draft.open("wb") as stream:
        stream.write(data)
        stream.flush()
        os.fsync(stream.fileno())
    if check:
        check(draft)
    module.atomic_move(str(draft), str(file))
