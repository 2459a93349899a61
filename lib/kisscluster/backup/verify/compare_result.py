"""The result of a comparison, as Past.COMPARE stores it."""

from typing import NamedTuple

LEFTOVERS = " [leftovers]"


class Result(NamedTuple):
    """`text` begins with the number of differing blocks, if there are any."""

    text: str
    leftovers: bool = False  # those blocks were never seen equal

    @classmethod
    def of(cls, blocks: int, leftovers: bool = False) -> "Result":
        if not blocks:
            return EQUAL
        return cls("1 block of 4 KiB differs" if blocks == 1 else f"{blocks} blocks of 4 KiB differ", leftovers)

    @classmethod
    def parse(cls, stored: str) -> "Result":
        return cls(stored.removesuffix(LEFTOVERS), stored.endswith(LEFTOVERS))

    @property
    def stored(self) -> str:
        return self.text + LEFTOVERS if self.leftovers else self.text

    @property
    def blocks(self) -> int | None:
        """None if the record has no number."""
        number = self.text.partition(" ")[0]
        return int(number) if number.isdecimal() else None

    def __str__(self) -> str:
        return f"{self.text} since the first comparison" if self.leftovers else self.text


EQUAL = Result("the same")  # every release stores this value. Any other counts as a difference
