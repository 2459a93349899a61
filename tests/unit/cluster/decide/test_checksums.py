"""Turning checksums on or off changes nothing else in DRBD's common options."""

import pytest

from kisscluster.cluster.decide.checksums import switched


@pytest.mark.parametrize("text", [
    "common { net {@ } }",
    "common {\n# net { csums-alg sha256; }\n net # ours {\n {@\n# csums-alg verify-alg\n timeout 30; } }",
    "resource a { net { csums-alg sha256; } }\ncommon { net {@ } }"])
def test_only_the_common_section_changes(text: str) -> None:
    off, on = text.replace("@", ""), text.replace("@", " csums-alg sha256;")
    assert [switched(off, True), switched(on, True), switched(on, False), switched(off, False)] == [on, on, off, off]


def test_missing_net_section_is_added() -> None:
    assert switched("common { }", True) == "common { net { csums-alg sha256; } }"


@pytest.mark.parametrize("text", ["", "global { usage-count no; }", "common { net { csums-alg sha1; } }"])
def test_file_with_another_algorithm_or_without_common_options_stays(text: str) -> None:
    assert switched(text, True) == text == switched(text, False)
