"""What `make test-long` and `make worlds` start: a pytest for each laboratory, a few side by side, and one report."""
