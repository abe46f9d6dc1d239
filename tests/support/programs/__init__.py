"""Starts real programs for tests, such as kubectl, etcd, `kfs up` and Chromium."""
