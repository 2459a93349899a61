"""The entry of a configuration key. It annotates a field in config.py, which gives the type and the default."""

from collections.abc import Container, Mapping
from typing import TypeVar

SWITCH = "option('no', 'yes')"


class Key:
    """`check`: of configobj, or of config_checks.py. `expected`: the valid values, for error messages."""

    def __init__(self, check: str, expected: str) -> None:
        self.check, self.expected = check, expected


class GuestKey(Key):
    """Both properties lack a default, because neither answer is safe for every key.

    `is_hardware`: the key changes QEMU's command line, so a running guest needs a restart.
    `from_backup`: a restore may take the key from the untrusted store. Say no if it names a file or a QEMU option.
    """

    def __init__(self, check: str, expected: str, *, is_hardware: bool, from_backup: bool) -> None:
        super().__init__(check, expected)
        self.is_hardware, self.from_backup = is_hardware, from_backup


Entry = TypeVar("Entry", bound=Key)


def keys_of(record: type, kind: type[Entry]) -> dict[str, Entry]:
    """The entry of each Annotated field, in the order of the fields."""
    keys = {key: hint.__metadata__[0] for key, hint in record.__annotations__.items() if hasattr(hint, "__metadata__")}
    for key, entry in keys.items():
        if not isinstance(entry, kind):
            raise TypeError(f"{record.__name__}.{key}: expected a {kind.__name__}")
    return keys


def specification(keys: Mapping[str, Key], optional: Container[str] = ()) -> list[str]:
    """The lines of a configspec. An `optional` key that the file lacks is read as None."""
    lines = []
    for key, entry in keys.items():
        name, _, arguments = entry.check.removesuffix(")").partition("(")
        default = "default=None" if key in optional else ""
        lines.append(f"{key} = {name}({', '.join(filter(None, (arguments, default)))})")
    return lines
