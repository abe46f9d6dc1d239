"""The commands that show a diagnosis."""
