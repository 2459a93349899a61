"""Disk images: whether one is whole, current and self-contained, and how it is copied to a disk."""
