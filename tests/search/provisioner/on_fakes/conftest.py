"""The fixtures of the same folder in tests/fast."""

from tests.fast.provisioner.on_fakes.conftest import _fast_keys, empty, names, site, three

__all__ = ["_fast_keys", "empty", "names", "site", "three"]
