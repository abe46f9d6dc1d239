"""Decides which pods must end if a node lacks memory or disk space, or shuts down."""
