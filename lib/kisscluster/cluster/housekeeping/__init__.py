"""The jobs of kc-housekeeping."""
