"""Power cuts: what a node does while its UPS runs on battery."""
