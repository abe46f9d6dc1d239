"""The public Python API: a complete Kubernetes cluster that runs as long as a `with` block.

    from k8sfromscratch import Cluster

    with Cluster() as cluster:                            async with Cluster() as cluster:
        cluster.apply("manifest.yaml")                        await cluster.apply("manifest.yaml")
        cluster.wait_for("deployment/web", "Available")       await cluster.wait_for("deployment/web", "Available")
        cluster.advance(hours=25)                             await cluster.advance(hours=25)

`cluster.kubeconfig` is the path of a kubeconfig for any other client. `cluster.inject(Faults(seed=1))` disturbs these
clients. `simulate(scenario)` runs a cluster together with an asynchronous controller on virtual time.

The names in `__all__` keep working in later releases. All other modules of this package may change.
"""

from k8sfromscratch.api.errors import (
    AlreadyExists,
    ApiError,
    BadRequest,
    Conflict,
    Forbidden,
    InternalError,
    Invalid,
    MethodNotAllowed,
    NotFound,
    RequestEntityTooLarge,
    ServiceUnavailable,
    Timeout,
    TooManyRequests,
    Unauthorized,
    UnsupportedMediaType,
)
from k8sfromscratch.components.kubelet.simulated.decisions.faults import Faults
from k8sfromscratch.embedded.python_api.context import Cluster
from k8sfromscratch.embedded.python_api.errors import ClusterEnded, NotInTime, UnknownResource
from k8sfromscratch.embedded.python_api.operations import AsyncCluster
from k8sfromscratch.embedded.python_api.simulation import simulate
from k8sfromscratch.embedded.python_api.threaded import BlockingCluster

__all__ = [
    "AlreadyExists",
    "ApiError",
    "AsyncCluster",
    "BadRequest",
    "BlockingCluster",
    "Cluster",
    "ClusterEnded",
    "Conflict",
    "Faults",
    "Forbidden",
    "InternalError",
    "Invalid",
    "MethodNotAllowed",
    "NotFound",
    "NotInTime",
    "RequestEntityTooLarge",
    "ServiceUnavailable",
    "Timeout",
    "TooManyRequests",
    "Unauthorized",
    "UnknownResource",
    "UnsupportedMediaType",
    "simulate",
]
