"""make demo: a node loses power, and its guest boots on the other node."""
