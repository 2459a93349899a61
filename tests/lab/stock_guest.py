"""A stand-in for Debian's cloud image: GRUB with that image's settings, cloud-init, and also PostgreSQL."""

from __future__ import annotations

from pathlib import Path
from urllib.parse import urlsplit

from tests.lab import build, stock_mirror
from tests.lab.cloud_guest import NEEDED
from tests.lab.pair import SWITCH
from tests.lab.progress import run_logged
from tests.lab.stock import StockPair
from tests.lab.stock_image import inside, make_bootable
from tests.lab.virtual_image import EMULATED, MASKED, OPTIONS, SUITE, run
from tests.lab.virtual_node import FAKETIME

PACKAGES = ("systemd systemd-sysv udev dbus iproute2 e2fsprogs linux-image-cloud-amd64 initramfs-tools zstd grub-pc "
            "cloud-init netplan.io openssh-server sudo qemu-guest-agent postgresql").split()
MIB = 1024
PATIENT = "systemd.default_timeout_start_sec=600 systemd.default_device_timeout_sec=600"
UNUSED = [name for name in (*MASKED, "sshd-keygen.service", "grub-common.service") if name not in NEEDED]
# Terminal and consoles are those of the package grub-cloud-amd64
GRUB = f"""\
GRUB_TIMEOUT=1
GRUB_TERMINAL_OUTPUT="gfxterm serial"
GRUB_SERIAL_COMMAND="serial --speed=115200"
GRUB_CMDLINE_LINUX="console=tty0 console=ttyS0,115200 {EMULATED} {PATIENT}"
"""
# An emulated node copies and boots slowly, so the guest loses the files and services that it does not need
FURNISH = f"""\
cd /etc/postgresql/*/main
echo 'host all all samenet trust' >> pg_hba.conf
printf '%s\\n' "listen_addresses = '*'" 'ssl = off' 'jit = off' 'shared_buffers = 16MB' 'max_wal_size = 96MB' \\
    'recovery_init_sync_method = syncfs' > conf.d/lab.conf
runuser -u postgres -- /usr/lib/postgresql/*/bin/pg_checksums --enable /var/lib/postgresql/*/main
systemctl enable systemd-networkd.service
systemctl mask {" ".join(UNUSED)}
echo 'ssh_genkeytypes: [ed25519]' > /etc/cloud/cloud.cfg.d/lab.cfg
printf 'MODULES=list\\nFSTYPE=ext4\\n' > /etc/initramfs-tools/conf.d/lab
printf 'virtio_scsi\\nsd_mod\\n' > /etc/initramfs-tools/modules
update-initramfs -u
rm -rf /etc/ssh/ssh_host_* /var/lib/apt/lists/* /usr/share/man /usr/lib/*/libLLVM* /usr/lib/*/libz3* \\
    /usr/lib/postgresql/*/lib/bitcode /usr/share/i18n /usr/lib/udev/hwdb* /usr/lib/*/gconv
: > /etc/machine-id; : > /etc/resolv.conf; echo localhost > /etc/hostname; echo '127.0.0.1 localhost' > /etc/hosts
"""


def _root() -> Path:
    words = ["mmdebstrap", *OPTIONS, f"--include={','.join(PACKAGES)}", SUITE]

    def make(work: Path) -> None:
        run_logged([*words, str(work / "root")], work / "log", "Debian with PostgreSQL")

    return build.cached("stock-guest-root", build.digest(*words), make) / "root"


def image() -> Path:
    """The image, as qcow2. Its database accepts everybody on the LAN."""
    def make(work: Path) -> None:
        tree, raw = work / "root", work / "disk.raw"
        run("cp", "-a", _root(), tree)
        (tree / "etc/default/grub.d/cloud.cfg").write_text(GRUB)
        inside(tree, FURNISH)
        make_bootable(tree, raw, MIB)
        run("qemu-img", "convert", "-O", "qcow2", raw, work / "disk.qcow2")
        raw.unlink()

    return build.cached("stock-guest", build.digest(str(_root()), GRUB, FURNISH, str(MIB)), make) / "disk.qcow2"


def offer(pair: StockPair, url: str) -> None:
    """Serve the image on the switch, where the nodes' wget finds it under that https address."""
    address, site = urlsplit(url), pair.directory / "site"
    file, pem = site / address.path.lstrip("/"), site / "server.pem"
    file.parent.mkdir(parents=True)
    # a redirection spares the emulated node the decryption
    file.write_text(f"HTTP/1.0 302 Found\r\nLocation: http://{SWITCH}:8080/{image().name}\r\n\r\n")
    pair.servers.append(stock_mirror.serve_folder(pair.net, 8080, site / "http.log", image().parent))
    # dated back, because the nodes' clocks lag
    run("env", f"LD_PRELOAD={FAKETIME}", "FAKETIME=-1d", "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes",
        "-subj", f"/CN={address.hostname}", "-keyout", pem, "-out", pem)
    server = ["env", "-C", str(site), "openssl", "s_server", "-HTTP", "-accept", f"{SWITCH}:443"]
    pair.servers.append(stock_mirror.serve(pair.net, 443, site / "log", *server))
    for node in pair.nodes:
        pair.write(node, "/root/site.pem", pem.read_text())
    pair.both(f"echo {SWITCH} {address.hostname} >> /etc/hosts; echo ca_certificate=/root/site.pem >> /etc/wgetrc")
