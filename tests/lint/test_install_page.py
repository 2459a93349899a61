"""docs/install.md, which tests/virtual/test_whole_way.py types, agrees with the README and the short inventory."""

import re

from tests.lab.manual_steps import steps
from tests.lint.project import text

PAGE = text("docs/install.md").partition("\n## Next steps\n")[0]


def test_page_shows_the_whole_short_inventory_of_at_most_20_lines() -> None:
    inventory = text("ansible/inventory.short.yml")
    assert f"```yaml\n{inventory}```" in PAGE
    assert len(inventory.splitlines()) <= 20


def test_first_guest_has_at_most_eight_lines_and_the_import_that_test_cloud_init_boots() -> None:
    (definition,) = re.findall(r"<<END\n(.*?) {4}END\n {4}kc-configure\n", PAGE, re.S)
    assert len(definition.splitlines()) <= 8
    assert definition[definition.index("    import:") :] in text("docs/guests.md")


def test_readme_installs_with_the_pages_commands_in_the_same_order() -> None:
    section = text("README.md").partition("\n## Install\n")[2].partition("\n## ")[0]
    commands = re.findall(r"^ {4}(.+)", section, re.M)
    assert commands and commands == [line for step in steps(PAGE) for line in step.lines if line in commands]


def test_short_inventory_names_the_storage_card_because_servers_have_several_unused_ones() -> None:
    assert re.search(r"^ +kisscluster_storage_interface: ", text("ansible/inventory.short.yml"), re.M)
