"""Decisions about evictions and updates."""
