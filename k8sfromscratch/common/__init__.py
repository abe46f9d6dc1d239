"""Helpers for values and caches. They know nothing about Kubernetes."""
