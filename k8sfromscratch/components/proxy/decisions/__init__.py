"""Decisions of kube-proxy: converts Services into packet `rules`, and finds the obsolete entries of `conntrack`."""
