"""Whether a guest's UEFI variables need Microsoft's keys of 2023."""

import pytest

from kisscluster.hypervisor.secure_boot import NEW_NAMES, OLD_KEY, lacks_new_keys


@pytest.mark.parametrize(("keys", "lacks"), [
    (OLD_KEY, True), (OLD_KEY + b"".join(NEW_NAMES), False), (b"our own key", False)])
def test_uefi_variables_need_microsofts_2023_keys_if_they_hold_the_old_key_but_not_the_new_ones(
        keys: bytes, lacks: bool) -> None:
    assert lacks_new_keys(bytes(64) + keys + bytes(64)) is lacks


@pytest.mark.parametrize("missing", NEW_NAMES)
def test_each_of_the_three_keys_of_2023_is_needed(missing: bytes) -> None:
    assert lacks_new_keys(OLD_KEY + b"".join(NEW_NAMES).replace(missing, b""))
