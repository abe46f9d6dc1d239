"""`kfs cluster backup` and `kfs cluster restore`."""
