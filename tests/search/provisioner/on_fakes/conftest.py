"""The fixtures of the same folder in tests/fast."""

from tests.support.provisioner.on_fakes.fixtures import _caches, empty, names, site, three

__all__ = ["_caches", "empty", "names", "site", "three"]
