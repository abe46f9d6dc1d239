"""The controllers: each one reads caches, defines its triggers, and calls its `decisions` function."""
