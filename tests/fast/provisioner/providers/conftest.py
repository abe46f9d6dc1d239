"""The fixtures of this folder."""

from tests.support.provisioner.providers.fixtures import state_directory

__all__ = ["state_directory"]
