"""`Cluster`: the settings of a cluster, and its life as a `with` or `async with` block."""

import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.controller_manager.decisions.nodes.taints import NOT_READY, UNREACHABLE
from k8sfromscratch.embedded.clock import AdjustableClock
from k8sfromscratch.embedded.cluster import Settings, cluster
from k8sfromscratch.embedded.python_api.hosted import Hosted
from k8sfromscratch.embedded.python_api.operations import AsyncCluster
from k8sfromscratch.embedded.python_api.threaded import BlockingCluster

NODE_READY_S = 120.0
"""On a slow machine, the nodes start long after the apiserver."""


class Cluster:
    """A complete cluster in this process: apiserver, controllers, scheduler and simulated nodes.

    `async with Cluster()` runs it on the current event loop and returns an AsyncCluster. `with Cluster()` runs it in a
    thread and returns a BlockingCluster. The block begins when all nodes accept pods, and the cluster ends with it. A
    `Cluster` can be used for several blocks, one after the other.

    nodes       number of simulated nodes at the start; a Node that a client creates is simulated too
    data_dir    keeps the cluster's data for the next start; by default the data is in memory
    port        port of the apiserver on 127.0.0.1; by default a free one
    token       bearer token of the administrator; by default a random one
    """

    def __init__(
        self, *, nodes: int = 1, data_dir: str | Path | None = None, port: int = 0, token: str | None = None
    ) -> None:
        self._nodes, self._data_dir, self._port, self._token = nodes, data_dir, port, token
        self._hosted: Hosted[AsyncCluster] | None = None
        self._blocking: BlockingCluster | None = None

    async def __aenter__(self) -> AsyncCluster:
        self._check_idle()
        self._hosted = Hosted(self._run())
        try:
            return await self._hosted.start()
        except BaseException:
            self._hosted = None
            raise

    async def __aexit__(self, *_: object) -> None:
        assert self._hosted is not None
        hosted, self._hosted = self._hosted, None
        await hosted.stop()

    def __enter__(self) -> BlockingCluster:
        self._check_idle()
        self._blocking = BlockingCluster(self._run)
        try:
            self._blocking.start()
        except BaseException:
            self._blocking = None
            raise
        return self._blocking

    def __exit__(self, *_: object) -> None:
        assert self._blocking is not None
        blocking, self._blocking = self._blocking, None
        blocking.stop()

    def _check_idle(self) -> None:
        if self._hosted is not None or self._blocking is not None:
            raise RuntimeError("this Cluster is already running; create another one for a second cluster")

    @asynccontextmanager
    async def _run(self) -> AsyncIterator[AsyncCluster]:
        with temporary_folder() as temporary:
            settings = Settings(
                Path(self._data_dir or temporary).resolve(),
                self._token or secrets.token_urlsafe(24),
                durable=self._data_dir is not None,
                port=self._port,
                nodes=self._nodes,
                adopts_nodes=True,
            )
            async with cluster(settings, Env(AdjustableClock())) as running:
                started = AsyncCluster(running)
                await _wait_for_nodes(started, self._nodes)
                yield started


async def _wait_for_nodes(started: AsyncCluster, count: int) -> None:
    """Returns when the scheduler can use all nodes. Raises NotInTime."""
    from k8sfromscratch.components.kubelet.simulated.kubelet import simulated_node_names

    for name in simulated_node_names(count):
        await started.wait_for(f"node/{name}", _is_usable, timeout_s=NODE_READY_S)


def _is_usable(node: Object) -> bool:
    """A controller removes the taints of a new node some time after the node is ready."""
    keys = {taint["key"] for taint in spec_of(node).get("taints") or ()}
    return is_condition_true(node, "Ready") and keys.isdisjoint((NOT_READY, UNREACHABLE))
