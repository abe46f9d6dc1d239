"""flanneld logs the invalid annotations of another node once, and forgets them with the node."""

import asyncio

import pytest

from k8sfromscratch.api.registry import NODES
from k8sfromscratch.client import Client, DirectTransport, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.flannel.app import Flannel
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.network.overlay_entries import BACKEND_TYPE, IPV4
from tests.support.faults.virtual import run_virtual

BROKEN = {
    "metadata": {"name": "broken", "annotations": {BACKEND_TYPE: "host-gw", IPV4.public_ip: "no address"}},
    "spec": {"podCIDR": "10.244.1.0/24"},
}


def test_a_problem_is_logged_once_for_each_life_of_a_node(caplog: pytest.LogCaptureFixture) -> None:
    async def main(env: Env) -> None:
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        informers = Informers(client, env)
        flannel = Flannel(informers, client, FlannelFlags(kubeconfig_file="", node_name="own", backend="host-gw"))
        running = asyncio.create_task(informers.run())
        for lives in (1, 2):
            await client.create(NODES, BROKEN)
            await asyncio.sleep(1)
            assert flannel._list_peers(IPV4) == flannel._list_peers(IPV4) == []
            assert sum("broken" in message for message in caplog.messages) == lives
            await client.delete(NODES, "broken")
            await asyncio.sleep(1)
            assert flannel._list_peers(IPV4) == []
        running.cancel()
        await server.stop()

    run_virtual(main)
