"""The fixtures of the same folder in tests/fast."""

from tests.fast.provisioner.providers.conftest import state_directory

__all__ = ["state_directory"]
