"""The fixtures of the same folder in tests/fast."""

from tests.fast.provisioner.commands.conftest import user

__all__ = ["user"]
