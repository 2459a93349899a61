"""The rules of live migration, and of guests that must leave their node."""
