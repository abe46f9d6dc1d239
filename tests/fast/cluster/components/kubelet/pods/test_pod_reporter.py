"""The final deletion of a pod, with the real apiserver on virtual time, and the count of ended containers."""

import asyncio
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import PODS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.bootstrap import hooks as bootstrap
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.pods.pod_reporter import PodReporter
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.protocols.etcd.types import Compare, DeleteOp, Op, TxnResult
from k8sfromscratch.storage.interface import Unavailable
from tests.support.faults.faulty_transport import FaultyTransport
from tests.support.faults.virtual import run_virtual


class FailingRemovals(LocalStorage):
    """Fails the next `failures` transactions that remove a key."""

    failures = 0

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        if self.failures and any(isinstance(op, DeleteOp) for op in success):
            self.failures -= 1
            raise Unavailable("no leader")
        return await super().txn(compare, success, failure)


@pytest.mark.parametrize(
    ("failures", "finalizers", "deletions", "left"), [(0, [], 1, 0), (1, [], 2, 0), (0, ["example.com/hold"], 1, 1)]
)
def test_the_deletion_is_repeated_until_it_has_succeeded(
    failures: int, finalizers: list[str], deletions: int, left: int
) -> None:
    async def scenario(env: Env) -> None:
        storage = FailingRemovals(env)
        server = ApiServer(storage, env, ApiServerOptions(hooks=bootstrap.HOOKS))
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        network = FaultyTransport(DirectTransport(server.handle, LOOPBACK))
        metadata = {"name": "web", "namespace": "default", "finalizers": finalizers}
        spec = {"nodeName": "n1", "containers": [{"name": "app", "image": "busybox"}]}
        await client.create(PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
        await client.delete(PODS, "web", "default")
        context: Any = SimpleNamespace(client=Client(network))
        reporter = PodReporter(context)
        reporter.report({"phase": "Failed"}, final=True)
        storage.failures = failures
        reporting = asyncio.create_task(reporter.run())
        for _ in range(100):
            for pod in (await client.list(PODS))["items"]:
                reporter.update(pod)
            await asyncio.sleep(0.1)
        reporting.cancel()
        assert len((await client.list(PODS))["items"]) == left
        assert sum(request.startswith("DELETE ") for request in network.asked) == deletions
        await server.stop()

    run_virtual(scenario)


def test_each_end_of_a_container_is_counted_once() -> None:
    registry = CollectorRegistry()
    context: Any = SimpleNamespace(measurements=Measurements(registry))
    reporter = PodReporter(context)
    earlier = {"initContainerStatuses": [{"name": "i", "state": {"terminated": {"exitCode": 0}}}]}
    reporter.update({"status": earlier})  # it has ended before the kubelet started
    ended = {"terminated": {"exitCode": 139, "reason": "Error"}}
    for number, state in enumerate(({"running": {}}, ended, ended, {"running": {}}, ended)):
        status = {**earlier, "message": str(number), "containerStatuses": [{"name": "c", "state": state}]}
        reporter.report(status, final=False)
    samples = [sample for metric in registry.collect() for sample in metric.samples]
    counts = [
        (sample.labels, sample.value) for sample in samples if sample.name == "kubelet_terminated_containers_total"
    ]
    assert counts == [({"container_type": "container", "exit_code": "139", "reason": "Error"}, 2)]
