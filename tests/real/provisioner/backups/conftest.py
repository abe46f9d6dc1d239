"""The fixtures of the same folder in tests/fast."""

from tests.support.provisioner.backups.fixtures import source

__all__ = ["source"]
