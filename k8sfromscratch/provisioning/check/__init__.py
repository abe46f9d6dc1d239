"""Finds the causes of a cluster's failures (`diagnosis`), and collects the files for a bug report (`support`)."""
