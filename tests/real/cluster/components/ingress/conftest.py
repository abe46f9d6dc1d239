"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.components.ingress.conftest import patient_nginx

__all__ = ["patient_nginx"]
