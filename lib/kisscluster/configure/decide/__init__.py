"""The planner. Definitions and the facts of both nodes go in, and steps come out. It reads no file and no clock."""
