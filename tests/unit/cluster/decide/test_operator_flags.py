"""Flags such as standby and maintenance, which either node can set."""

from kisscluster.cluster.decide.operator_flags import Flag


def test_of_two_values_of_an_administrators_flag_the_one_with_the_higher_counter_wins() -> None:
    assert max(Flag.parse("yes 7"), Flag.parse("no 8"), Flag.parse(None)) == Flag(8, False)
    assert max(Flag.parse("no 7"), Flag.parse("yes 7")) == Flag(7, True)
    assert Flag.parse("") == Flag.parse("on") == Flag(0, True)
    assert Flag.parse("maybe 9") == Flag()
    assert Flag.parse(str(Flag(7, True))) == Flag(7, True)
    begun = Flag(7, True, "node1 kc-restore web1")
    assert Flag.parse(str(begun)) == begun < Flag(8, False)
