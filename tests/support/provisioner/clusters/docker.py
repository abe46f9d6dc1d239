"""Helpers that several tests share. Subject: clusters, docker."""

from collections.abc import Iterator
from contextlib import contextmanager

from k8sfromscratch.linux.network_namespaces import entered
from tests.support.docker_host import DockerHost
from tests.support.provisioner.clusters.fixtures import NETWORK

NUMBER = NETWORK.network_address.packed[1]
HOST_PORT, NODE_PORT = 18080, 30080


@contextmanager
def use_host(host: DockerHost) -> Iterator[None]:
    """Moves this thread, and thus the programs that it starts, to the host."""
    try:
        host.start()
        with host.unrouted(str(NETWORK.supernet(new_prefix=16))), entered(str(host.namespace)):
            yield
    finally:
        host.stop()
