"""Replace "this node" and "the peer" in messages. The decision code knows no host names, but readers need them."""

import re
from typing import NamedTuple

ME, PEER, PING = "this node", "the peer", "the ping address does not"
NETWORK_NAMES = {"storage": "storage link", "production": "LAN"}  # for messages, by the key in kisscluster.conf
MAX_QUOTE_LENGTH = 180  # characters


class Names(NamedTuple):
    me: str
    peer: str
    ping: str = ""

    def put(self, text: str) -> str:
        ping = f"the ping address {self.ping} does not" if self.ping else PING
        return _substitute(text, {ME: self.me, PEER: self.peer, PING: ping})


def quoted(text: str) -> str:
    """Quote text from another program or a user, so that no names are inserted into it, and shorten it."""
    if len(text) > MAX_QUOTE_LENGTH:  # an error ends with its cause
        start = f"{text[: MAX_QUOTE_LENGTH // 3]}..."
        text = start + text[len(start) - MAX_QUOTE_LENGTH :]
    return f'"{text.replace(chr(34), chr(39))}"'


def from_peer(text: str) -> str:
    """Swap "this node" and "the peer" in a message from the peer."""
    return _substitute(text, {ME: PEER, PEER: ME})


def _substitute(text: str, replacements: dict[str, str]) -> str:
    ours = "|".join(rf"{re.escape(word)}\b" for word in replacements)
    return re.sub(rf'"[^"]*"|{ours}', lambda found: replacements.get(found[0], found[0]), text)
