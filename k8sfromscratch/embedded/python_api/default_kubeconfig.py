"""Makes a cluster the default one of all Kubernetes clients in this process and its children."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_CLIENTS = ("kubernetes.config.kube_config", "kubernetes_asyncio.config.kube_config")
"""These modules read KUBECONFIG once, when they are imported, into KUBE_CONFIG_DEFAULT_LOCATION."""
_USERS_FILE = "~/.kube/config"


@contextmanager
def default_kubeconfig(path: Path) -> Iterator[None]:
    """Sets KUBECONFIG to `path` while the block runs, also for client libraries that were imported before."""
    before = os.environ.get("KUBECONFIG")
    _set(str(path))
    try:
        yield
    finally:
        _set(before)


def _set(path: str | None) -> None:
    if path is None:
        os.environ.pop("KUBECONFIG", None)
    else:
        os.environ["KUBECONFIG"] = path
    for name in _CLIENTS:
        if name in sys.modules:
            sys.modules[name].__dict__["KUBE_CONFIG_DEFAULT_LOCATION"] = path or _USERS_FILE
