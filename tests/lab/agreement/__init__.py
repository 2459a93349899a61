"""Does the model of DRBD agree with the kernel? See docs/dev/drbd-model.md."""
