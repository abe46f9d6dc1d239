"""The load generators. Each is a program that a benchmark starts in its own process."""
