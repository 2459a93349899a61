"""Everyday work on guests: open a console, use QEMU's monitor."""
