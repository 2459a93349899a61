"""XML that could fill the memory is refused before it is parsed."""

import pytest

from kisscluster.importing.draft import Foreign
from kisscluster.importing.safe_xml import parse_xml


@pytest.mark.parametrize("declaration", ["<!ENTITY b 'c'>", "<!ATTLIST a b CDATA 'c'>"])
def test_xml_that_declares_an_entity_or_a_default_attribute_is_refused(declaration: str) -> None:
    with pytest.raises(Foreign, match="defines entities or attributes"):
        parse_xml(f"<!DOCTYPE a [{declaration}]><a/>")


@pytest.mark.parametrize("text", ["<!DOCTYPE a><a/>", "<a><!-- <!ENTITY --></a>"])
def test_xml_with_a_plain_doctype_or_the_word_entity_in_a_comment_is_accepted(text: str) -> None:
    assert parse_xml(text).tag == "a"


@pytest.mark.parametrize("attribute", ["xmlns='{}'", 'xmlns:b = "{}"'])
def test_xml_namespace_is_refused_from_256_characters_on(attribute: str) -> None:
    assert parse_xml(f"<a {attribute.format('n' * 255)}/>").tag.endswith("a")
    with pytest.raises(Foreign, match="oversized namespace"):
        parse_xml(f"<a {attribute.format('n' * 256)}/>")


def test_malformed_xml_is_refused_with_the_line_of_the_error() -> None:
    with pytest.raises(Foreign, match=r"invalid XML \(mismatched tag: line 2"):
        parse_xml("<a>\n</b>")
