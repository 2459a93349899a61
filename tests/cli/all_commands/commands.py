"""The commands in bin/, and the arguments that each needs."""

from tests.cli.node import BIN

COMMANDS = sorted(path.name for path in BIN.glob("kc-*"))
TAKE_A_GUEST = ["kc-promote", "kc-demote", "kc-outdate", "kc-adjust", "kc-migrate", "kc-vm-start", "kc-vm-stop",
           "kc-console", "kc-rollback", "kc-snapshot"]
ARGUMENTS = {**{name: ["web1"] for name in [*TAKE_A_GUEST, "kc-fence-peer"]}, "kc-standby": ["on"],
             "kc-maintenance": ["on"], "kc-monitor": ["web1", "reset"], "kc-backup": ["web1", "/var/tmp"],
             "kc-compare": ["web1"], "kc-prove": ["web1"], "kc-restore": ["web1"],
             "kc-import": [str(BIN.parent / "tests/samples/proxmox.conf")]}
