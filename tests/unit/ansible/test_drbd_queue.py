"""SSDs at 1 Gbit/s get the short queue for resyncs. An administrator's values stay."""

import pytest

from kisscluster.cluster.decide.drbd_config import common_options
from tests.lab.drbd_common import installed, on_ssds
from tests.released.offer import modules

MODULE = modules()["drbd_queue"]


def test_ssds_get_the_short_queue_and_no_other_option_changes():
    short = {"c-fill-target": "160k", "c-plan-ahead": "2", "resync-rate": "30M"}
    assert common_options(on_ssds()) == common_options(installed()) | short
    assert installed(text=on_ssds()) == MODULE.with_queue(on_ssds(), ssds=True) == on_ssds()


def test_hard_disks_and_faster_links_get_the_long_queue_back():
    assert MODULE.with_queue(on_ssds(), ssds=False) == installed()
    faster = MODULE.with_queue(installed(1250, text=on_ssds()), ssds=True)
    assert common_options(faster) == common_options(installed(1250))


@pytest.mark.parametrize("ssds", [False, True])
@pytest.mark.parametrize("own", ["", "c-fill-target 1024k;", "c-fill-target 1M; c-plan-ahead 0;", "c-fill-target 160k;",
                                 "c-fill-target 160k; c-plan-ahead 2; resync-rate 5M;", "c-fill-target 1M; rate 9M;"])
def test_queue_that_the_administrator_has_changed_stays(own, ssds):
    text = installed().replace("c-fill-target 1M;", own)
    assert not MODULE.is_ours(text) and MODULE.with_queue(text, ssds) == text
