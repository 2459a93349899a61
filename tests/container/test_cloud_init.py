"""The cloud-init recipe of docs/guests.md, unchanged, with an image that boots by GRUB."""

import subprocess
from contextlib import closing

import pytest

from tests.container.conftest import make_healthy
from tests.container.guests_page import SHOP, ssh_lines, start_cloud_guest
from tests.container.preparation import set_up_ssh
from tests.lab import package
from tests.lab.container import ContainerPair

pytestmark = pytest.mark.hours


def test_cloud_image_boots_by_grub_and_accepts_the_users_key() -> None:
    with closing(ContainerPair(package.deb(), ["cloud-image-utils"])) as pair:
        make_healthy(pair)
        set_up_ssh(pair)
        subprocess.run(["mount", "-o", "remount,size=128g", pair.base], check=True)  # the page's disks stay sparse
        start_cloud_guest(pair)
        assert ssh_lines(pair, SHOP, "hostname") == ["shop"]
        assert "\nLoading Linux ...\n" in pair.run("node1", "true | kc-console shop", timeout=30).stdout
