"""A complete Kubernetes in readable Python, and the provisioner that installs it on machines.

The public Python API is `Cluster`, `Faults` and `simulate`, see `k8sfromscratch.embedded.python_api`.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from k8sfromscratch.embedded.python_api import Cluster, Faults, simulate

__all__ = ["KUBERNETES_VERSION", "Cluster", "Faults", "__version__", "simulate"]

__version__ = "0.37.3"
"""The second number is the Kubernetes release, as for client-go: 0.37.x serves Kubernetes 1.37."""

DATA_FORMAT = 1
"""Raise it if a release stores something in etcd or on disk that the release before cannot read. The provisioner then
refuses to go back.
"""

KUBERNETES_VERSION = "v1.37.0"
"""The API level that the server has and that nodes and /version report. The schemas of `api` are of this release."""


def __getattr__(name: str) -> Any:
    """Imports the public API when it is first used: the components import this module for the version."""
    if name in ("Cluster", "Faults", "simulate"):
        from k8sfromscratch.embedded import python_api

        return getattr(python_api, name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
