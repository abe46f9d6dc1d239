"""Decisions about CustomResourceDefinitions and their objects."""
