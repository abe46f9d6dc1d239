"""The pure functions of the bug report."""
