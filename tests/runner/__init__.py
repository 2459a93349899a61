"""What `make test`, `make test-long` and `make worlds` start: several pytests side by side, and one report."""
