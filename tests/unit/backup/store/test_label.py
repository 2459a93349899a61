"""The label of a backup."""

import pytest

from kisscluster.backup.store.label import SIZE, Label

UUID = "4dea22b3-1d52-48f3-a516-782e98ab3fa0"
LABEL = Label("mail.a_2026-12-21_020000", "demo.0123abcd", UUID, 17, True, (("old.89abcdef", 9),))
TEXT = f"kisscluster-label=mail.a_2026-12-21_020000/demo.0123abcd/{UUID}/17/hand/old.89abcdef:9;"


def test_label_keeps_the_form_in_which_it_is_stored() -> None:
    assert str(LABEL) == TEXT and Label.find(f"# mail\n# {TEXT}\nnode: node1\n") == LABEL


def test_label_that_is_cut_off_is_not_read() -> None:
    assert not any(Label.find(TEXT[:end]) for end in range(len(TEXT)))


@pytest.mark.parametrize(("good", "bad"), [
    ("mail", "../mail"), ("/17", "/-1"), ("/17", "/" + "9" * 5000), ("demo", "\033"),
], ids=["path", "negative", "huge", "escape"])
def test_label_with_a_bad_value_is_not_read(good: str, bad: str) -> None:
    assert Label.find(TEXT.replace(good, bad)) is None


def test_longest_label_fits_into_what_a_store_reads_and_keeps_the_latest_pairs() -> None:
    earlier = tuple((f"{'p' * 30}.{number:08}", 10**14) for number in range(50))
    text = "#" * 200 + str(LABEL._replace(name="n" * 90, pair=earlier[0][0], earlier=earlier))
    assert (found := Label.find(text[:SIZE])) and found.earlier[-1] == earlier[-1]
