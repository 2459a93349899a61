"""Run the benchmarks: `python3 -m tests.bench [PART...]`."""

import sys
from pathlib import Path

if __name__ == "__main__":
    sys.path.insert(0, str(Path(__file__).parents[2] / "lib"))
    from tests.bench import figures

    sys.exit(figures.main())
