"""The controllers: each one reads caches, defines its triggers, and calls its `components.controller_manager.decisions` function."""
