"""The cluster for code without an event loop: it runs in a thread, and each operation waits for its result.

The thread is a daemon: if the process is killed or exits without leaving the block, nothing keeps running.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine, Iterator, Sequence
from concurrent.futures import CancelledError, Future
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack, contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

import uvloop

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.simulated.decisions.faults import Faults
from k8sfromscratch.embedded.python_api.errors import ClusterEnded, NotInTime
from k8sfromscratch.embedded.python_api.manifests import Manifest
from k8sfromscratch.embedded.python_api.operations import AsyncCluster, Condition, PatchType
from k8sfromscratch.embedded.python_api.webhooks import Handlers

T = TypeVar("T")


class BlockingCluster:
    """A running cluster. `with Cluster()` returns it. The methods are those of AsyncCluster."""

    def __init__(self, run: Callable[[], AbstractAsyncContextManager[AsyncCluster]]) -> None:
        self._run = run
        self._started: Future[AsyncCluster] = Future()
        self._failure: BaseException | None = None
        self._thread = threading.Thread(target=self._main, name="kfs", daemon=True)

    @property
    def server(self) -> str:
        """The URL of the apiserver."""
        return self._started.result().server

    @property
    def kubeconfig(self) -> Path:
        """The path of a kubeconfig for the administrator."""
        return self._started.result().kubeconfig

    def apply(self, manifest: Manifest, *, namespace: str = "default") -> list[Object]:
        return self.call(lambda cluster: cluster.apply(manifest, namespace=namespace))

    def get(self, target: str, *, namespace: str = "default") -> Object:
        return self.call(lambda cluster: cluster.get(target, namespace=namespace))

    def list(self, resource: str, *, namespace: str | None = "default", selector: str = "") -> "list[Object]":
        return self.call(lambda cluster: cluster.list(resource, namespace=namespace, selector=selector))

    def patch(
        self,
        target: str,
        patch: Object | Sequence[Object],
        *,
        namespace: str = "default",
        patch_type: PatchType = "merge",
        subresource: str | None = None,
    ) -> Object:
        return self.call(
            lambda cluster: cluster.patch(
                target, patch, namespace=namespace, patch_type=patch_type, subresource=subresource
            )
        )

    def patch_status(self, target: str, status: Object, *, namespace: str = "default") -> Object:
        return self.call(lambda cluster: cluster.patch_status(target, status, namespace=namespace))

    def delete(self, target: str, *, namespace: str = "default") -> None:
        self.call(lambda cluster: cluster.delete(target, namespace=namespace))

    def wait_for(
        self, target: str, condition: Condition = "exists", *, namespace: str = "default", timeout_s: float = 30.0
    ) -> Object:
        __tracebackhide__ = True  # pytest shows the test's line and the error, without our frames
        try:
            return self.call(
                lambda cluster: cluster.wait_for(target, condition, namespace=namespace, timeout_s=timeout_s)
            )
        except NotInTime as error:
            raise error.with_traceback(None) from None

    def describe(self, namespace: str = "default") -> str:
        return self.call(lambda cluster: cluster.describe(namespace))

    def advance(self, *, days: float = 0, hours: float = 0, minutes: float = 0, seconds: float = 0) -> datetime:
        return self.call(lambda cluster: cluster.advance(days=days, hours=hours, minutes=minutes, seconds=seconds))

    def disconnect_node(self, name: str) -> None:
        self.call(lambda cluster: cluster.disconnect_node(name))

    def reconnect_node(self, name: str) -> None:
        self.call(lambda cluster: cluster.reconnect_node(name))

    def inject(self, faults: Faults) -> AbstractContextManager[None]:
        return self._started.result().inject(faults)

    @contextmanager
    def serve_webhook(self, manifest: Manifest, handlers: Handlers) -> Iterator[None]:
        stack = AsyncExitStack()
        self.call(lambda cluster: stack.enter_async_context(cluster.serve_webhook(manifest, handlers)))
        try:
            yield
        finally:
            self.call(lambda _: stack.aclose())

    def call(self, operation: Callable[[AsyncCluster], Coroutine[Any, Any, T]]) -> T:
        """Runs a coroutine on the cluster's event loop and returns its result. Raises ClusterEnded.

        Raises RuntimeError if the caller runs on that loop, because it would wait for itself.
        """
        if threading.current_thread() is self._thread:
            raise RuntimeError(
                "a blocking method of the cluster cannot run on the cluster's own event loop: "
                "define a webhook's handler with `def` instead of `async def`, "
                "and do not use the cluster in a condition of `wait_for`"
            )
        cluster = self._started.result()
        coroutine = operation(cluster)
        try:
            return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result()
        except (CancelledError, RuntimeError) as error:
            if self._thread.is_alive() and not self._loop.is_closed() and self._failure is None:
                raise
            coroutine.close()
            raise ClusterEnded(f"the cluster has ended: {self._failure or 'its block is left'}") from error

    def start(self) -> None:
        """Returns when the apiserver is ready. Raises what prevents the start."""
        self._thread.start()
        self._started.result()

    def stop(self) -> None:
        """Waits for the end. Raises ClusterEnded if the cluster had failed before."""
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._stop.set)
        self._thread.join()
        if self._failure is not None:
            raise ClusterEnded(f"the cluster failed while it ran: {self._failure}") from self._failure

    def _main(self) -> None:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            self._loop = runner.get_loop()
            try:
                runner.run(self._serve())
            except BaseException as error:
                if self._started.done():
                    self._failure = error
                else:
                    self._started.set_exception(error)

    async def _serve(self) -> None:
        self._stop = asyncio.Event()
        async with self._run() as cluster:
            self._started.set_result(cluster)
            await self._stop.wait()
