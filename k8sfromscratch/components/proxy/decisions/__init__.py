"""Decisions of kube-proxy: converts Services into packet `rules`."""
