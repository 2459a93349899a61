"""The commands of docs/guests.md and the export of docs/import.md, typed on the container pair."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from tests.cli.pages.export_page import ROWS, apply_change, page_commands
from tests.container.conftest import make_healthy
from tests.container.guests_page import IMAGES, SHOP, blocks, ssh_lines, start_cloud_guest, wait_for_ssh
from tests.container.preparation import set_up_ssh
from tests.lab import cloud_guest, container_root, package
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, PRODUCTION

pytestmark = pytest.mark.hours
TOOLS = ("cloud-image-utils guestfs-tools linux-image-amd64 sudo virtinst libvirt-clients libvirt-daemon-system "
         "swtpm-tools").split()
IDENTITY = "hostname; cat /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub /sys/class/net/e*/address"


@pytest.fixture(scope="module")
def pair() -> Iterator[ContainerPair]:
    """A healthy pair with the packages that the pages require."""
    made = ContainerPair(package.deb(), TOOLS)
    try:
        make_healthy(made)
        set_up_ssh(made)
        yield made
    finally:
        made.close()


def test_documented_sudo_rule_lets_a_user_restart_one_guest_but_refuses_other_guests_and_options(
        pair: ContainerPair) -> None:
    rule, typed = blocks("A colleague who restarts one guest")
    for node in NODES:
        pair.run(node, "useradd helpdesk")
        pair.write(node, "/etc/sudoers.d/mail", rule.replace("mail", "web1"), 0o440)
        keep = " ".join(container_root.ENVIRONMENT)
        pair.write(node, "/etc/sudoers.d/lab", f'Defaults env_keep += "{keep}"\n', 0o440)
        pair.run(node, "visudo -c")
    for node in NODES:
        pair.run(node, f"runuser -u helpdesk -- sh -c '{typed.strip().replace('mail', 'web1')}'", timeout=60)
        stopped = pair.acknowledged("web1")
        pair.wait(lambda: pair.acknowledged("web1") > stopped + 5, 30, "web1 runs again")  # noqa: B023
    assert "typed by helpdesk: kc-vm-stop web1" in pair.run("node1", "journalctl -t kc-typed").stdout
    for command in ("kc-vm-stop web2", "kc-vm-stop --now web1", "kc-vm-start --config /tmp/own.conf web1",
                  "kc-vm-start web1 --run-dir /tmp", "kc-vm-start --direct web1", "KC_STATE_DIR=/tmp kc-vm-start web1"):
        refused = pair.run("node1", f"runuser -u helpdesk -- sudo -n {command}", check=False)
        assert refused.returncode == 1 and "kc-vm" not in refused.stdout, command


def test_guest_exported_to_libvirt_runs_there_and_can_be_imported_again(pair: ContainerPair) -> None:
    """node2 also plays the libvirt host."""
    pair.run("node1", f"mkdir -p {IMAGES}; echo {PRODUCTION['node2']} newhost >> /etc/hosts")
    last = pair.acknowledged("web1")
    output = pair.run("node1", f"set -e\n{page_commands('Its disks').replace('shop', 'web1')}", timeout=60).stdout
    _, uuid, mac = output.splitlines()[0].split()
    typed = page_commands("To libvirt")
    typed = typed.replace("--cpu host-passthrough", "--virt-type qemu").replace("2048", "64")
    here = typed.replace("shop", "web1").replace("73686f70-0000-8000-8000-000000000000", uuid)
    pair.run("node1", f"set -e\n{here.replace('52:54:00:12:34:56', mac)}", timeout=60)
    file = "/var/lib/libvirt/images/web1.qcow2"
    count = f"qemu-io -rU -f qcow2 -c 'read -v 512 4' {file}"
    pair.wait(lambda: parse_counter(pair.run("node2", count).stdout) > last + 5, 20, "it keeps counting")
    found = pair.run("node2", "virsh dumpxml web1 | kc-import -").stdout
    assert f'identity: "{uuid}"' in found and f'mac: ["{mac}"]' in found and "disk: scsi" in found
    pair.run("node2", f"virsh destroy web1; virsh undefine web1; mv {file} {file.replace('web1', 'shop')}")
    for row, change, _ in ROWS:
        shown = apply_change(typed.partition("\n")[2], change)
        shown = shown.replace("--noautoconsole --autostart", "--print-xml")
        found = pair.run("node1", f"{shown} | kc-import -", timeout=60).stdout
        assert row.replace("yes", '"yes"') in found.splitlines(), found
    pair.run("node1", "kc-vm-start web1")


def parse_counter(dump: str) -> int:
    """The guest's counter, as qemu-io(1) shows it."""
    return int("".join(reversed(re.findall(r": +(\w\w) +(\w\w) +(\w\w) +(\w\w) ", dump)[0])), 16)


@pytest.mark.rare
def test_cloud_image_guest_and_its_clone_get_different_identities(pair: ContainerPair) -> None:
    """Each has its own name and the user's key. The clone shares no ID with shop, and shop is unchanged."""
    start_cloud_guest(pair, f"{cloud_guest.disk().stat().st_size >> 20}M")  # a backup reads the whole disk
    ssh_lines(pair, SHOP, "sudo systemd-machine-id-setup --commit")  # its image has no unit for that
    shop = ssh_lines(pair, SHOP, IDENTITY)
    assert shop[0] == "shop"

    first, _, typed = blocks("Clone")[0].lstrip().replace("mail", "shop").replace("192.0.2.20", SHOP).partition("\n")
    [folder] = re.findall(r"backup=(\S+)", pair.run("node1", first, timeout=600).stdout)
    pair.run("node1", "set -e\n" + re.sub(r"^cd .*", f"cd {folder}", typed), timeout=900)
    wait_for_ssh(pair, "192.0.2.21")
    clone = ssh_lines(pair, "192.0.2.21", IDENTITY)
    assert clone[0] == "shop2" and len(clone) == len(shop) and not set(clone) & set(shop)
    assert ssh_lines(pair, SHOP, IDENTITY) == shop
