"""Decisions about cluster IPs and node ports."""
