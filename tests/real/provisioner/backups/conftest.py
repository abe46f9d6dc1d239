"""The fixtures of the same folder in tests/fast."""

from tests.fast.provisioner.backups.conftest import source

__all__ = ["source"]
