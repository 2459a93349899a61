"""The lines about the copy of a large image."""

from kisscluster.configure.decide.progress import announcement, progress

MIB, GIB = 1 << 20, 1 << 30


def test_image_import_announces_its_duration_at_one_gigabit_per_second() -> None:
    assert announcement("mail", 2048 * GIB).endswith("about 5.3 h at 110 MiB/s (1 Gbit/s)")


def test_image_import_estimates_the_remaining_time_from_the_measured_speed() -> None:
    assert progress("mail", 40 * GIB, 100 * GIB, 64 * MIB).endswith("copied, 64 MiB/s, about 16 min left")
