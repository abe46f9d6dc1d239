"""Fixtures: a real apiserver on virtual time, a client with a working network, and a client whose network can fail."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import pytest

from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.bare_apiserver import omit_default_objects
from tests.support.faults.faulty_transport import FaultyTransport
from tests.support.faults.virtual import run_virtual

KEY = pki.make_key()


@dataclass(frozen=True)
class World:
    env: Env
    client: Client
    network: FaultyTransport
    """Transport of `distant`. Only this client uses it."""
    distant: Client


@pytest.fixture
def virtually() -> Callable[[Callable[[World], Awaitable[None]]], None]:
    def run(story: Callable[[World], Awaitable[None]]) -> None:
        async def main(env: Env) -> None:
            server = omit_default_objects(embedded(LocalStorage.memory(env), env, signing_key=KEY))
            await server.start()
            try:
                network = FaultyTransport(DirectTransport(server.handle, LOOPBACK))
                await story(World(env, Client(DirectTransport(server.handle, LOOPBACK)), network, Client(network)))
            finally:
                await server.stop()

        run_virtual(main)

    return run
