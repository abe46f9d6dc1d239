"""The fixtures of this folder."""

from tests.support.provisioner.commands.fixtures import user

__all__ = ["user"]
