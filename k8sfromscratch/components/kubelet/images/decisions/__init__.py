"""Decides which images to pull, with which credentials, and which to delete."""
