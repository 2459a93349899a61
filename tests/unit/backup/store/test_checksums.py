"""The checksums of a backup, compared with the real sha256sum."""

import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.store import checksums
from kisscluster.backup.store.untrusted import BadFile

SUMS = {"disk0.qcow2": checksums.of_bytes(b"disk"), "mail.yml": checksums.of_bytes(b"definition")}
LISTING = checksums.render(SUMS).decode()


def test_backup_checksums_are_written_and_read_in_the_format_of_sha256sum(tmp_path: Path) -> None:
    (tmp_path / "disk0").write_bytes(b"x" * (checksums.BLOCK + 1))
    with (tmp_path / "disk0").open("rb") as file:
        sums = {"disk0": checksums.of_file(file)}
    assert checksums.render(sums) == subprocess.check_output(["sha256sum", "disk0"], cwd=tmp_path)
    by_hand = subprocess.check_output(["sha256sum", "--binary", "./disk0"], cwd=tmp_path, text=True)
    checksums.verify("backup", by_hand, sums, sums)


@pytest.mark.parametrize(("listing", "found", "why"), [
    (LISTING[:70], SUMS, "SHA256SUMS: it is damaged or missing"),
    (LISTING, SUMS | {"mail.yml": checksums.of_bytes(b"edited")}, "mail.yml: it is damaged or was changed"),
    (LISTING, {"mail.yml": SUMS["mail.yml"]}, "disk0.qcow2: it is missing"),
], ids=["truncated listing", "changed file", "missing file"])
def test_checksum_verification_names_the_damaged_or_missing_file_of_a_backup(
        listing: str, found: dict[str, str], why: str) -> None:
    with pytest.raises(BadFile, match=why):
        checksums.verify("backup", listing, found, found)
