"""The one reader of guest definitions."""

import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest

from kisscluster.base.config_text import LARGEST
from kisscluster.base.definition_yaml import parse, parse_untrusted, read_keys
from tests.lint.project import ROOT


@pytest.mark.parametrize(
    "text",
    [
        "was: web1",
        "was: 'web1'  # old",
        'was:\n  "web1"\n...\n',
        "# was: a\nwas: web1",
        "was : web1",
        '"was": web1',
        "  was: web1\n  cpus: 1\n",
        "{was: web1}",
    ],
)
def test_key_of_a_guest_definition_is_read_in_any_yaml_style(tmp_path: Path, text: str) -> None:
    file = tmp_path / "shop.yml"
    assert read_keys(str(file)) == {}
    file.write_text(text)
    assert read_keys(str(file))["was"] == parse_untrusted(text)["was"] == "web1"


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("node:node1\n", "expected lines `key: value`"),
        ("node: node1\nextra: -name a: b\n", "mapping values are not allowed here in line 2, column 15"),
        ("node: node1\n\tdisks: [1G]\n", "in line 2, column 1; line 2 has a tab: expected spaces"),
        ("node: node1\nmemory:32\n", "; line 2 needs a space after its colon"),
        ("node: node1\ncpus:\u00a04\n", "; line 2 has a non-breaking space"),
        ("node: node1\nvnc: '127.0.0.1:1\n", "found unexpected end of stream in line 3, column 1"),
        ("a: " + "[" * 600, "recursion|nesting"),
    ],
    ids=range(7),
)
def test_yaml_syntax_error_in_a_guest_definition_is_reported_with_its_cause_or_line(text: str, why: str) -> None:
    for read in (parse, parse_untrusted):
        with pytest.raises(ValueError, match=why):
            read(text)


@pytest.mark.parametrize(
    ("text", "taken", "doubt"),
    [
        ("cpus: 010", 8, "value 010 in line 1: YAML reads it as 8: expected 8, or quotes"),
        ("cpus: 4\norder: 7\ncpus: 2", 2, "set in line 1 and in line 3: expected it once"),
        ("cpus: [1, 1_0]", [1, 10], "value 1_0 in line 1: YAML reads it as 10: expected 10, or quotes"),
        ("cpus: 1:30", 90, "value 1:30 in line 1: YAML reads it as 90: expected 90, or quotes"),
        ("cpus: '010'", "010", None),
        ("cpus: 0.5", 0.5, None),
        ("cpus: 0", 0, None),
        ("a: &n 4\ncpus: *n", 4, None),
    ],
)
def test_value_that_yaml_changes_silently_gets_a_warning(text: str, taken: object, doubt: str | None) -> None:
    keys, doubts = parse(text)
    assert (keys["cpus"], doubts.get("cpus")) == (taken, doubt)


@pytest.mark.parametrize("value", ["!!bool x", "!!int ''", "!!timestamp x", "!!python/name:os.system", "2026-13-45"])
def test_yaml_value_with_an_invalid_tag_or_an_impossible_date_is_an_error(value: str) -> None:
    with pytest.raises(ValueError):
        parse(f"cpus: {value}")


def test_values_of_an_untrusted_guest_definition_stay_strings() -> None:
    text = "mac: [12:34:56:10:11:12, 010]\ntpm: yes\nimport: [{file: /a}]\nvnc:"
    assert parse_untrusted(text) == {
        "mac": ["12:34:56:10:11:12", "010"],
        "tpm": "yes",
        "import": ["{file: /a}"],
        "vnc": "",
    }


def test_untrusted_yaml_with_an_alias_is_refused() -> None:
    with pytest.raises(ValueError, match="line 2: expected plain values, without aliases"):
        parse_untrusted("a: &a [x, x]\nb: [*a, *a]\n")


@pytest.mark.parametrize(
    ("head", "filler"),
    [
        ("\n- a", " \n"),
        pytest.param("[", "a,", marks=pytest.mark.long),
        ("[", " "),
        ("['", "''"),
        ("", "["),
        ("", "? "),
    ],
)
def test_parsing_untrusted_yaml_takes_linear_time(head: str, filler: str) -> None:
    def seconds(size: int) -> float:
        begun = time.process_time()
        with suppress(ValueError):
            parse_untrusted(f"mac: {head}{filler * (size // len(filler))}x]")
        return time.process_time() - begun

    assert seconds(LARGEST) < 48 * seconds(LARGEST // 16) + 0.1


@pytest.mark.parametrize(
    "module",
    [
        "cluster.commands.kc_failover",
        "cluster.commands.kc_promote",
        "cluster.commands.kc_vm_start",
        "cluster.commands.kc_fence_peer",
        "cluster.commands.kc_heartbeat",
        "monitoring.status.kc_status",
    ],
)
def test_a_failover_imports_no_yaml(module: str) -> None:
    code = f"import sys, kisscluster.{module}; sys.exit('yaml' in sys.modules)"
    subprocess.run([sys.executable, "-B", "-c", code], cwd=ROOT / "lib", check=True)


def test_nested_key_is_repeated_only_within_one_mapping() -> None:
    assert not parse("import: &loop [{file: a}, {file: b}, *loop]")[1]
    assert parse("import:\n- file: a\n  file: b")[1] == {"import.file": "set in line 2 and in line 3: expected it once"}
