"""The pure rules of scheduled backups."""
