"""Parse a foreign XML file, unless it could fill the memory."""

import re
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from kisscluster.importing.draft import KNOWN_FORMATS, Foreign

LONG_NAMESPACE = re.compile(r"""\sxmlns[^\s=]*+\s*+=\s*+("[^"]{256}|'[^']{256})""")


def parse_xml(text: str) -> Element:
    """Raises Foreign. The parser repeats entities, defaults and namespaces, so a small file could fill the memory."""
    if "<!DOCTYPE" in text and ("<!ENTITY" in text or "<!ATTLIST" in text):
        raise Foreign(f"the XML defines entities or attributes: expected {KNOWN_FORMATS}")
    if LONG_NAMESPACE.search(text):
        raise Foreign(f"the XML has an oversized namespace: expected {KNOWN_FORMATS}")
    try:
        return ElementTree.fromstring(text)
    except (ElementTree.ParseError, ValueError, LookupError) as error:
        raise Foreign(f"invalid XML ({error}): expected {KNOWN_FORMATS}") from None
