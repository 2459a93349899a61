"""The checks of single values. test_config.py has the messages for whole files."""

from typing import Any

import pytest
from configobj.validate import ValidateError, Validator

from kisscluster.base.config_checks import CHECKS


@pytest.mark.parametrize(("check", "typed", "value"), [
    ("memory(16, 8192)", "4 GiB", 4096), ("memory(16, 8192)", "512", 512),
    ("macs", "02:00:C0:FF:EE:04", ["02:00:c0:ff:ee:04"]), ("slots", ["192", "1184"], [192, 161]),
    ("periods", ["1 Week", "12months"], ["1 weeks", "12 months"]), ("disk_numbers", ["2", "0", "2"], [0, 2])])
def test_configuration_values_such_as_sizes_macs_and_periods_are_normalised(
        check: str, typed: Any, value: object) -> None:
    assert Validator(CHECKS).check(check, typed) == value


@pytest.mark.parametrize(("check", "typed"), [
    ("address", "10.0.0.01"), ("address", "224.0.0.1"), ("address", "0.0.0.0"), ("memory(16, 8192)", "9G"),
    ("macs", "00:00:00:00:00:00"), ("macs", ["02:00:00:00:00:0a", "02:00:00:00:00:0A"]), ("interfaces", []),
    ("interfaces", "b" * 16), ("float(0, 9)", "nan"), ("times", "12:60")])
def test_well_formed_but_unusable_configuration_value_is_refused(check: str, typed: Any) -> None:
    with pytest.raises(ValidateError):
        Validator(CHECKS).check(check, typed)
