"""Decisions about APIServices."""
