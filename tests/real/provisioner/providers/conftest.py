"""The fixtures of the same folder in tests/fast."""

from tests.support.provisioner.providers.fixtures import state_directory

__all__ = ["state_directory"]
