"""Seeded power cuts on the kernel's DRBD, with disks that forget (docs/testing.md, "Power cuts")."""
