"""Errors of the public Python API.

    ClusterError
    ├── UnknownResource    the cluster serves no resource with that name or kind
    ├── NotInTime          an object did not reach the expected state within the time limit; also a TimeoutError
    └── ClusterEnded       the cluster has stopped

Errors that the apiserver returns are ApiError and its subclasses, which this package also exports.
"""


class ClusterError(Exception):
    """An operation on a cluster failed."""


class UnknownResource(ClusterError):
    """The cluster serves no resource with that name or kind."""


class NotInTime(ClusterError, TimeoutError):
    """An object did not reach the expected state within the time limit."""


class ClusterEnded(ClusterError):
    """The cluster has stopped, so it cannot execute the operation."""
