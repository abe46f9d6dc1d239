"""The fixtures of this folder."""

from tests.support.provisioner.newcomers.fixtures import machine

__all__ = ["machine"]
