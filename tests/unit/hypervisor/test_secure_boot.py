"""Whether a guest's UEFI variables need Microsoft's keys of 2023."""

import pytest

from kisscluster.hypervisor.secure_boot import NEW_KEY, OLD_KEY, lacks_new_keys


@pytest.mark.parametrize(("keys", "lacks"), [(OLD_KEY, True), (OLD_KEY + NEW_KEY, False), (b"our own key", False)])
def test_uefi_variables_need_the_keys_of_2023_only_if_they_have_just_microsofts_old_key(
        keys: bytes, lacks: bool) -> None:
    assert lacks_new_keys(bytes(64) + keys + bytes(64)) is lacks
