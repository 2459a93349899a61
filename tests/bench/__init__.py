"""The benchmarks measure the figures of docs/performance.md, and compare each with its limit."""
