"""Starts our servers and those of other projects in the same way."""
