"""The fixtures of the same folder in tests/fast."""

from tests.fast.provisioner.providers.conftest import home

__all__ = ["home"]
