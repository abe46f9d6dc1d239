"""The error of backups. Workers lack the libraries of `archive`."""

from k8sfromscratch.component_base.errors import Fatal


class BackupError(Fatal):
    """A backup cannot be written or read. The message names the file and the remedy."""


class DestinationFull(BackupError):
    """A directory has reached the space that its machine keeps free."""
