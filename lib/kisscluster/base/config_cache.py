"""Cache of parsed configuration files. Importing configobj takes longer than the rest of most commands.

The key is the whole text of a file, so an edited file is parsed again. An unreadable cache is ignored.
"""

import json
import os
import zlib
from contextlib import suppress
from functools import cache
from typing import Any

from kisscluster.base.atomic_write import replace
from kisscluster.base.config_text import contents
from kisscluster.base.state import RunState
from kisscluster.base.state_names import Run

Values = dict[str, Any]

MAX_SIZE = 16 << 20  # bytes
# A change to one of these files invalidates the cache.
PARSER_FILES = (
    "config.py",
    "config_checks.py",
    "config_keys.py",
    "config_parser.py",
    "config_text.py",
    "spellings.py",
    "cpu_levels.py",
    "definition_text.py",
    "state.py",
)
TEXTS: dict[str, Values] = {}


def as_key(kind: str, text: bytes) -> str:
    """Latin-1 keeps every byte in JSON. `kind` matters if a guest's file was copied over kisscluster.conf."""
    return f"{kind}:{text.decode('latin-1')}"


@cache
def parser_digest() -> str:
    """Identify the parser: another build may interpret the same text differently."""
    total = 0
    for name in PARSER_FILES:
        with open(f"{os.path.dirname(__file__)}/{name}", "rb") as stream:
            total = zlib.crc32(stream.read(), total)
    return f"{total:08x}"


@cache
def load_cache(run_dir: str) -> None:
    """Load the cache once per command. If it is missing or damaged, the files are parsed again."""
    with suppress(OSError, ValueError, KeyError, TypeError, RecursionError):
        with open(f"{run_dir}/{Run.CONFIG_CACHE}", "rb") as stream:
            cached = json.loads(stream.read(MAX_SIZE).decode())
        if cached["by"] == parser_digest():
            TEXTS.update(cached["texts"])


def save_cache(run: RunState, files: list[str]) -> None:
    """Write the cache. Only root may read it, because a fence command may contain a password."""
    found = set()
    for file in files:
        with suppress(OSError):  # reported elsewhere; the other files are still cached
            found.add(contents(file).decode("latin-1"))
    texts = {key: values for key, values in TEXTS.items() if key.partition(":")[2] in found}
    replace(run.path(Run.CONFIG_CACHE), json.dumps({"by": parser_digest(), "texts": texts}).encode("ascii"), mode=0o600)
