"""The pure functions of the preflight."""
