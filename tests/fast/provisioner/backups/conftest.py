"""The fixtures of this folder."""

from tests.support.provisioner.backups.fixtures import source

__all__ = ["source"]
