"""A container that boots with a network of the test's choice, and without that of the laboratory."""

from tests.lab.container import ContainerPair
from tests.lab.pair import PRODUCTION
from tests.lab.starting_networks import Start

PACKAGES = "bridge-utils dhcpcd-base ethtool netplan.io network-manager systemd-resolved".split()
# Takes the laboratory's network away at each boot. A container has no udev, so this also announces the cards.
BARE = """\
[Unit]
DefaultDependencies=no
Wants=network-pre.target
Before=network-pre.target systemd-networkd.socket
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'mount --bind /proc/sys/net /proc/sys/net; mount -o remount,rw,bind /proc/sys/net; ip link delete br0'
ExecStart=sh -ec 'for card in prod stor; do ip link set $$card down; ip address flush dev $$card; done'
[Install]
WantedBy=sysinit.target
"""
PREPARE = """set -e
cd /etc/systemd/system
sed '/sys-subsystem/d' /usr/lib/systemd/system/ifup@.service > ifup@.service
systemctl --no-reload unmask systemd-networkd
systemctl --no-reload disable NetworkManager
systemctl --no-reload mask NetworkManager-wait-online
systemctl --no-reload enable bare
ln -s ../ifup@.service multi-user.target.wants/ifup@prod.service
rm -f /etc/resolv.conf /usr/sbin/resolvconf
touch /etc/resolv.conf
"""


def boot(pair: ContainerPair, node: str = "node1") -> None:
    pair.power_off(node)
    pair.power_on(node)


def boot_with(pair: ContainerPair, node: str, start: Start) -> None:
    pair.write(node, "/etc/systemd/system/bare.service", BARE)
    pair.run(node, PREPARE)
    for path, text in start.files.items():
        pair.write(node, path, text.replace(PRODUCTION["node1"], PRODUCTION[node]))
    pair.run(node, start.command)
    boot(pair, node)
