"""make bench: measures the figures of docs/performance.md, and compares each with its limit."""
