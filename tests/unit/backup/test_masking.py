"""Passwords in definitions."""

import pytest

from kisscluster.backup.masking import masked


@pytest.mark.parametrize("text", [
    "backup: restic:rest:https://me:hunter2@nas.example/", "-spice port=1,password=hunter2", "data=a,,hunter2,id=b",
    "password='hunter2'", r'extra: "password=\"hunter2\""', "password='my hunter2'", r'extra: "data=\"my hunter2\""',
    "memory: 64  # Password: my hunter2", "+# the token is hunter2", "-device isa-applesmc,osk=hunter2",
])
def test_password_is_hidden(text: str) -> None:
    assert "hunter2" not in masked(text) and "***" in masked(text)


@pytest.mark.parametrize("text", [
    "backup: backup@nas:/srv", "extra: -device usb-host,vendorid=0x1234", "# the mail server\nmemory: 64",
])
def test_text_without_a_password_is_unchanged(text: str) -> None:
    assert masked(text) == text


def test_text_around_a_password_stays() -> None:
    assert masked('extra: "-spice password=a,port=1"\ncpus: 2\n') == 'extra: "-spice password=***,port=1"\ncpus: 2\n'
