"""The fixtures of the same folder in tests/fast."""

__all__ = ["state_directory"]
