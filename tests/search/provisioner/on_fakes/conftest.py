"""The fixtures of the same folder in tests/fast."""

from tests.fast.provisioner.on_fakes.conftest import _caches, empty, names, site, three

__all__ = ["_caches", "empty", "names", "site", "three"]
