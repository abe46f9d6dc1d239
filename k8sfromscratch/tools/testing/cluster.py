"""The value of the fixture `kfs_cluster` for a cluster on machines."""

import ssl
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Mapping
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, TypeVar

from yarl import URL

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.embedded.python_api import BlockingCluster, Faults, NotInTime
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster
from k8sfromscratch.tools.testing import ingress
from k8sfromscratch.tools.testing.commands import Commands
from k8sfromscratch.tools.testing.machines import Fault, Machines, is_on_time
from k8sfromscratch.tools.testing.remote import RemoteCluster

T = TypeVar("T")


class ProvisionedCluster(BlockingCluster):
    """The value of `kfs_cluster` with `--kfs-cluster`. It has the methods of BlockingCluster, and those below.

    `timeout_factor` is that of the cluster file, and multiplies each `timeout_s`. While a master has a fault, the
    methods use another one.
    """

    def __init__(self, managed: ManagedCluster, commands: Commands) -> None:
        super().__init__(self._connect)
        self.name = managed.name
        self.commands = commands
        self._managed = managed
        self._provider = managed.provider if isinstance(managed, LabCluster) else None
        self.timeout_factor: float = (self._provider or managed.spec).timeout_factor
        self.machines = Machines(self._provider, self, self._reconnect, self._is_on_time) if self._provider else None
        self._disconnected: dict[str, Fault] = {}

    def load_image(self, image: str | Path, *, tag: str = "") -> None:
        """Copies an image of Docker or Podman, an archive or an OCI layout to all machines, like `kfs image load`.

        `tag` is its name there. Raises ProvisioningError.
        """
        source = Path(image).absolute() if Path(image).exists() or isinstance(image, Path) else image
        self.commands.run("image load", f"--tag={tag}", "--", str(source))

    def call_ingress(
        self,
        url: str,
        *,
        method: str = "GET",
        headers: Mapping[str, str] | None = None,
        body: bytes | str | None = None,
        status: int | None = 200,
        ca_file: str | Path | None = None,
        timeout_s: float = 60.0,
    ) -> ingress.Response:
        """Sends a request to the Ingress that has the URL's host, and returns the response. It follows no redirect.

        It repeats the request until the response has `status`, and then raises NotInTime. None accepts any status. Other
        methods than GET, HEAD and OPTIONS are sent only once, and raise AssertionError. For HTTPS, `ca_file` replaces
        the authorities of this computer.
        """
        __tracebackhide__ = True
        parsed = URL(url)
        if parsed.scheme not in ("http", "https") or not parsed.host:
            raise ValueError(f"{url!r} must be a URL with the host of an Ingress, such as http://shop.example/")
        request = ingress.Request(
            parsed, method.upper(), headers or {}, body, ssl.create_default_context(cafile=ca_file)
        )
        route = ingress.Route(
            reaches_addresses=not (self._provider and self._provider.spec.traits.publishes_ports),
            assigns_addresses=bool(self._managed.spec.load_balancer_addresses),
            avoided_nodes=self.machines.list_affected() if self.machines else (),
        )
        limit_s = timeout_s * self.timeout_factor
        try:
            return self.call_remote(lambda remote: ingress.call(remote, route, request, status, limit_s))
        except (NotInTime, AssertionError) as error:
            raise error.with_traceback(None) from None

    def save_snapshot(self, name: str) -> None:
        """Saves all machines of a lab, like `kfs cluster snapshot save`, after it has ended their faults."""
        self._use_snapshot("save", name)

    def restore_snapshot(self, name: str) -> None:
        """Returns a lab to a snapshot, and waits until its nodes accept pods."""
        self._use_snapshot("restore", name)

    def disconnect_node(self, name: str) -> None:
        """Partitions a machine of a lab, until `reconnect_node` or the end of the test."""
        machines = self.get_machines()
        self.get(f"node/{name}")
        if name not in self._disconnected or name not in machines.list_affected():
            self._disconnected[name] = machines.partition(name)

    def reconnect_node(self, name: str) -> None:
        self._disconnected.pop(name).undo()

    def inject(self, faults: Faults) -> AbstractContextManager[None]:
        raise SpecError(
            "`inject` needs the simulated cluster: run this test without --kfs-cluster, or use the fixture kfs_machines",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )

    def get_machines(self) -> Machines:
        if self.machines is None:
            raise build_refusal(self.name)
        return self.machines

    def call_remote(self, operation: Callable[[RemoteCluster], Coroutine[Any, Any, T]]) -> T:
        return self.call(lambda _: operation(self._remote))

    def _use_snapshot(self, action: str, name: str) -> None:
        machines = self.get_machines()
        machines.undo_all()
        since = datetime.now(UTC)
        try:
            self.commands.run(f"cluster snapshot {action}", "--yes", "--", name)
        finally:
            self._reconnect()
        machines.wait_for_nodes([*machines.masters, *machines.workers], since)

    def _is_on_time(self, machine: str) -> bool:
        return self.call_remote(lambda remote: is_on_time(machine, remote))

    def _reconnect(self) -> None:
        """Selects the kubeconfig's context of a master without a fault, if there are masters of both kinds."""
        machines = self.get_machines()
        healthy = [f"{self.name}-{master}" for master in machines.masters if master not in machines.list_affected()]
        contexts = yaml_limits.load(self.kubeconfig.read_text())["contexts"]
        usable = (context["name"] for context in contexts if context["context"]["cluster"] in healthy)
        chosen = next(usable, None) if len(healthy) < len(machines.masters) else None
        self.call_remote(lambda remote: remote.reconnect(chosen))

    @asynccontextmanager
    async def _connect(self) -> AsyncIterator[RemoteCluster]:
        self._remote = RemoteCluster(self._managed.require_kubeconfig(), self.timeout_factor)
        try:
            yield self._remote
        finally:
            await self._remote.close()


def build_refusal(name: str) -> SpecError:
    return SpecError(
        f"the cluster {name} runs on your own machines, which tests must neither disturb nor restore: name the file of a"
        " lab in --kfs-cluster",
        code=Code.WRONG_KIND_OF_CLUSTER,
    )


@contextmanager
def connect(managed: ManagedCluster, commands: Commands) -> Iterator[ProvisionedCluster]:
    """Yields the handle of a deployed cluster. No fault outlasts the block. Raises ProvisioningError."""
    cluster = ProvisionedCluster(managed, commands)
    cluster.start()
    try:
        yield cluster
    finally:
        try:
            if cluster.machines:
                cluster.machines.undo_all()
        finally:
            cluster.stop()
