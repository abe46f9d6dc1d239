"""Selects the container runtime for tests."""

import os

from tests.support.runtimes.private_containerd import PrivateContainerd
from tests.support.runtimes.private_docker import PrivateDocker
from tests.support.runtimes.private_native import PrivateNative

RUNTIMES = {"": PrivateContainerd, "containerd": PrivateContainerd, "docker": PrivateDocker, "native": PrivateNative}


def make_runtime() -> PrivateContainerd:
    """Returns the runtime that the variable KFS_RUNTIME names. The default is containerd."""
    return RUNTIMES[os.environ.get("KFS_RUNTIME", "")]()
