"""Helpers that several tests share. Subject: kubelet, node reporter."""

import asyncio

from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.bootstrap import hooks as bootstrap
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.node.node_object import (
    NodeSettings,
)
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.node_interfaces.cri.interface import Image, RuntimeReadiness, RuntimeUnavailable, RuntimeVersion
from tests.support.faults.virtual import run_virtual

SETTINGS = NodeSettings("n1", ("10.0.0.1",), "n1", labels={"zone": "a"}, taints=[{"key": "k", "effect": "NoSchedule"}])


READY, NO_NETWORK = RuntimeReadiness(True, True), RuntimeReadiness(True, False)


class Runtime:
    """A runtime with the methods that the node's status needs. Tests set `readiness`."""

    def __init__(self) -> None:
        self.answer: RuntimeReadiness | RuntimeUnavailable = READY
        self.pod_cidrs: list[str] = []
        self.reporter: NodeReporter
        self.events: list[str] = []

    async def version(self) -> RuntimeVersion:
        return RuntimeVersion("containerd", "1.6.20")

    async def readiness(self) -> RuntimeReadiness:
        if isinstance(self.answer, RuntimeUnavailable):
            raise self.answer
        return self.answer

    async def images(self) -> list[Image]:
        return [
            Image("sha256:1", ("a:1",), (), 10),
            Image("sha256:2", ("b:1",), ("b@sha256:2",), 20),
            Image("sha256:3", (), (), 30),
        ]

    async def set_pod_cidr(self, pod_cidr: str) -> None:
        self.pod_cidrs.append(pod_cidr)


def reported(
    story, tmp_path, settings: NodeSettings = SETTINGS, register: bool = True, answer: RuntimeReadiness = READY
) -> None:
    async def main(env: Env) -> None:
        server = ApiServer(LocalStorage.memory(env), env, ApiServerOptions(hooks=bootstrap.HOOKS))
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        runtime = Runtime()
        runtime.answer = answer
        runtime.reporter = NodeReporter(client, env, runtime, settings, tmp_path, register=register)
        runtime.reporter.on_event = lambda type, reason, message: runtime.events.append(reason)
        reporter = asyncio.create_task(runtime.reporter.run())
        await asyncio.sleep(2)
        await story(client, runtime, env)
        reporter.cancel()
        await asyncio.gather(reporter, return_exceptions=True)
        await server.stop()

    run_virtual(main)
