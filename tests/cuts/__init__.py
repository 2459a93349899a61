"""Seeded power cuts on the kernel's DRBD, with disks that forget (docs/dev/power-cuts.md)."""
