"""The control host's part of backups: it opens, verifies and restores the files that `components.backup` describes."""
