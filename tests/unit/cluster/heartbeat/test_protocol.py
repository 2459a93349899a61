"""The heartbeat's format: nothing is parsed before the HMAC is verified, and every field is checked."""

import hmac
import json
import zlib
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.base.state import is_vm_name
from kisscluster.cluster.heartbeat.protocol import END, FRAME, MAX_FACTS, MAX_UNCOMPRESSED, about, seal, slices, unseal
from tests.unit.cluster.heartbeat.payloads import KEY, PAYLOAD

NAMES = st.from_regex(r"[A-Za-z][A-Za-z0-9._-]{0,47}", fullmatch=True).filter(is_vm_name)
FACTS = st.dictionaries(
    st.one_of(st.builds("drbd/{}".format, NAMES), st.builds("local/missed/{}".format, NAMES), st.just("decision")),
    st.text(st.characters(min_codepoint=32, max_codepoint=126), max_size=300), max_size=60)


def signed(body: bytes, magic: bytes = b"KCH2") -> bytes:
    return magic + hmac.digest(KEY, magic + body, "sha256") + body


def altered(magic: bytes = b"KCH2", **changes: Any) -> bytes:
    payload = {name: value for name, value in {**PAYLOAD.__dict__, **changes}.items() if value is not None}
    facts = zlib.compress(json.dumps(payload.pop("facts")).encode())
    return signed(json.dumps(payload).encode() + b"\n" + facts, magic)


def test_signed_heartbeat_is_decoded_unchanged() -> None:
    assert unseal(KEY, seal(KEY, PAYLOAD)) == PAYLOAD == unseal(KEY, altered())
    assert unseal(KEY, altered(b"KCH1")) is None


@pytest.mark.parametrize("name", ["local/new_fact", "lease/web1", "local/fit/a/b", "links", "../alive",
                                  "drbd/../../x", "drbd/-web", ""])
@pytest.mark.parametrize("value", ["", "x" * 400, {"new": [1]}], ids=["empty", "long", "nested"])
def test_unknown_fact_or_field_is_skipped_and_the_rest_is_kept(name: str, value: Any) -> None:
    assert unseal(KEY, altered(facts=PAYLOAD.facts | {name: value}, priority=value)) == PAYLOAD


def test_heartbeat_with_a_wrong_key_or_any_flipped_bit_is_refused() -> None:
    datagram = seal(KEY, PAYLOAD)
    assert unseal(b"other" * 10, datagram) is None
    for index in range(len(datagram)):
        assert unseal(KEY, datagram[:index] + bytes([datagram[index] ^ 1]) + datagram[index + 1:]) is None


@given(st.binary(max_size=200))
def test_random_bytes_are_refused_as_a_heartbeat(data: bytes) -> None:
    assert unseal(KEY, data) is None
    assert unseal(KEY, b"KCH2" + data) is None
    assert unseal(KEY, signed(data)) is None


@pytest.mark.parametrize("changes", [
    {"seq": -1}, {"seq": "7"}, {"seq": True}, {"seq": 1 << 63}, {"boot": "../../etc"}, {"boot": 7},
    {"heard": []}, {"heard": {"x": -1}}, {"heard": {str(n): n for n in range(9)}}, {"facts": []},
    {"facts": {"even/web1": "a\nb"}}, {"facts": {"even/web1": "x" * 301}}, {"facts": {"even/web1": 1}},
    {"facts": {f"new/v{n}": "" for n in range(2001)}}, {"facts": {f"even/v{n}": "" for n in range(2001)}},
    {"seq": None}, {"node": "n" * 65},
])
def test_signed_but_malformed_heartbeat_is_refused(changes: dict[str, Any]) -> None:
    assert unseal(KEY, altered(**changes)) is None


def test_heartbeat_with_deeply_nested_json_is_refused() -> None:
    assert unseal(KEY, signed(b"[" * 100000)) is None
    assert unseal(KEY, signed(b"{}\n" + zlib.compress(b"[" * 50000))) is None


def test_heartbeat_that_decompresses_beyond_the_size_limit_is_refused() -> None:
    def padded(blanks: int) -> bytes:
        header = {name: value for name, value in PAYLOAD.__dict__.items() if name != "facts"}
        facts = b" " * blanks + json.dumps(PAYLOAD.facts).encode()
        return signed(json.dumps(header).encode() + b"\n" + zlib.compress(facts))

    assert unseal(KEY, padded(MAX_UNCOMPRESSED // 2)) == PAYLOAD
    assert unseal(KEY, padded(MAX_UNCOMPRESSED)) is None


@settings(max_examples=50)
@given(FACTS)
def test_large_heartbeat_is_split_into_parts_that_fit_a_frame_and_lose_no_entry(facts: dict[str, str]) -> None:
    parts = slices(facts)
    assert [part[0] for part in parts] == ["", *(part[1] for part in parts[:-1])] and parts[-1][1] == END
    heard = {f"{number:032x}": 1 << 62 for number in range(6)}
    for first, end, inside in parts:
        assert all(first <= about(name) < end for name in inside)
        longest = replace(PAYLOAD, cluster="c" * 32, node="n" * 63, network="production/frames", heard=heard,
                          seq=1 << 62)
        assert len(seal(KEY, replace(longest, facts=inside, first=first, end=end))) <= FRAME
    sent = {name: value for part in parts for name, value in part[2].items()}
    assert sent.keys() == facts.keys() and all(facts[name].startswith(value) for name, value in sent.items())


def test_heartbeat_for_500_guests_fits_into_a_few_ethernet_frames() -> None:
    """However well they compress, no slice holds more facts than the receiver accepts."""
    line = "Connected Primary/Secondary UpToDate/UpToDate r"
    facts = {f"{kind}/web{n}": value for n in range(500) for kind, value in (
        ("drbd", line), ("even", ""), ("local/running", ""), ("local/stopped", "no 3"), ("claim", ""))}
    parts = slices(facts)
    assert len(parts) < 20 and all(len(part[2]) <= MAX_FACTS for part in parts)
    for first, end, inside in parts:
        payload = replace(PAYLOAD, facts=inside, first=first, end=end)
        assert unseal(KEY, seal(KEY, payload)) == payload
