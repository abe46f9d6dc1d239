"""The fixtures of this folder."""

from tests.support.cluster.kubectl.fixtures import (
    admin,
    cluster,
    kubectl,
    live,
    live_admin,
    live_release,
    programs,
    release,
    signing_request,
    unprivileged,
)

__all__ = [
    "admin",
    "cluster",
    "kubectl",
    "live",
    "live_admin",
    "live_release",
    "programs",
    "release",
    "signing_request",
    "unprivileged",
]
