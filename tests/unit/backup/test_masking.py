"""Passwords in definitions."""

import pytest
import yaml

from kisscluster.backup.masking import masked
from kisscluster.base.definition_yaml import only_values
from tests.unit.effort import computes_at_most


@pytest.mark.parametrize("text", [
    "backup: restic:rest:https://me:hunter2@nas.example/", "extra: -spice port=1,password=hunter2",
    "extra: data=a,,hunter2,id=b", "extra: password='hunter2'", r'extra: "password=\"hunter2\""',
    "extra: password='my hunter2'", r'extra: "data=\"my hunter2\""', "extra: -device isa-applesmc,osk=hunter2",
    "extra: >\n  -spice\n  password=hunter2", "extra: password='hunter2",
    """extra: -object '{"qom-type":"secret","data":"my, hunter2","id":"a"}'""",
    r'extra: -object "{\"data\":\"hunter2\"}"', "extra: -drive file=iscsi://me%hunter2@nas/iqn/1",
    "memory: 64  # Kennwort: my hunter2", "# the token is hunter2\nmemory: 64",
])
def test_password_is_hidden_and_the_rest_is_valid_yaml(text: str) -> None:
    saved = only_values(text, masked)
    assert "hunter2" not in saved and yaml.safe_load(saved).keys() == yaml.safe_load(text).keys()


@pytest.mark.parametrize("text", [
    "backup: backup@nas:/srv\n", "extra: -device usb-host,vendorid=0x1234\n", 'backup_at: ["23:00"]\nmemory: 064\n',
])
def test_text_without_a_password_is_unchanged(text: str) -> None:
    assert only_values(text, masked) == text


def test_text_around_a_password_stays() -> None:
    saved = only_values('extra: "-spice password=a,port=1 -no-hpet"  # for the licence\ncpus: 2\n', masked)
    assert yaml.safe_load(saved) == {"extra": "-spice 'password=***,port=1' -no-hpet", "cpus": 2}


@pytest.mark.parametrize("piece", ["#", " #", "password=' ", "://a:", "value=1", "a", '"data":"', "iscsi://%"])
def test_long_line_takes_little_work(piece: str) -> None:
    with computes_at_most(1):
        assert masked(piece * (60000 // len(piece)))
