"""Times each command of `kfs` and each fixture, on a small and a ten times larger input."""
