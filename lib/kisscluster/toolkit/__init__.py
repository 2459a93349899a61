"""What several tools share, and the core never calls."""
