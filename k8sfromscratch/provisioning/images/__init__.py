"""Finds images on this host and copies them, for `kfs image` and `kfs cluster bundle`."""
