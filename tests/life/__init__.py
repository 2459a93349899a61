"""A test of a site's whole life: see docs/dev/life.md."""
