"""Interface between the kubelet and a container runtime.

The types follow CRI v1, but contain only what the kubelet uses. They do not depend on API objects. `cri` implements the
interface for containerd and all other CRI runtimes. `core.containers.runtime_config` contains the configurations, and
`core.containers.runtime_state` the observed state.

    RuntimeFailure            the runtime rejected a request; the message can be used in an event
    ├── RuntimeUnavailable    the runtime cannot be reached; a retry can succeed
    │   └── RuntimeTimeout    the runtime did not respond in time, or the operation took too long
    └── NotInRuntime          the sandbox, container or image does not exist
"""

from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import field
from datetime import datetime
from typing import Protocol

from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.runtime_config import ContainerConfig, Resources, SandboxConfig
from k8sfromscratch.core.containers.runtime_features import RuntimeFeatures
from k8sfromscratch.core.containers.runtime_state import Container, Sandbox
from k8sfromscratch.core.images.registry_credentials import RegistryCredentials


class RuntimeFailure(Exception):
    pass


class RuntimeUnavailable(RuntimeFailure):
    pass


class RuntimeTimeout(RuntimeUnavailable):
    pass


class NotInRuntime(RuntimeFailure):
    pass


@record
class RuntimeVersion:
    name: str
    version: str

    def __str__(self) -> str:
        return f"{self.name}://{self.version}"


@record
class RuntimeReadiness:
    """Whether the runtime and its network are ready. `problems` contains the reasons if they are not."""

    runtime: bool
    network: bool
    problems: tuple[str, ...] = ()
    features: RuntimeFeatures = field(default_factory=RuntimeFeatures)


@record
class PodIdentity:
    """The pod to which a sandbox or container belongs."""

    uid: str
    namespace: str
    name: str


@record
class Image:
    """An image on the node. `uid` or `username` is the user that it specifies. At most one of them is set."""

    id: str
    tags: tuple[str, ...]
    digests: tuple[str, ...]
    size_bytes: int
    uid: int | None = None
    username: str = ""


@record
class ExecResult:
    stdout: bytes
    stderr: bytes
    exit_code: int


@record
class ContainerUsage:
    """Resource usage of a container. `cpu_total_ns` is the cpu time since its start."""

    container_id: str
    name: str
    pod: PodIdentity
    moment: datetime
    cpu_total_ns: int
    memory_working_set_bytes: int
    memory_usage_bytes: int
    memory_rss_bytes: int
    filesystem_used_bytes: int
    filesystem_inodes_used: int


class Runtime(Protocol):
    """A container runtime. All methods raise RuntimeFailure.

    Stopping or removing an object that does not exist or is already stopped succeeds. The runtime calls `on_call` after
    each request with the method's name in CRI, the duration in seconds, and whether the request has failed.
    """

    on_call: Callable[[str, float, bool], None]

    async def version(self) -> RuntimeVersion: ...

    async def readiness(self) -> RuntimeReadiness: ...

    async def set_pod_cidr(self, pod_cidr: str) -> None: ...

    def watch_events(self) -> AsyncIterator[None]:
        """Yields when a sandbox or container changes. Fails at once if the runtime sends no events."""
        ...

    async def run_sandbox(self, config: SandboxConfig) -> str: ...

    async def stop_sandbox(self, sandbox_id: str) -> None:
        """Stops all containers in the sandbox and releases its network."""
        ...

    async def remove_sandbox(self, sandbox_id: str) -> None:
        """Removes the sandbox and all its containers."""
        ...

    async def list_sandboxes(self, pod_uid: str = "") -> Sequence[tuple[PodIdentity, Sandbox]]:
        """Returns the sandboxes of one pod or of all pods. They contain no addresses; `sandbox_ips` returns these."""
        ...

    async def sandbox_ips(self, sandbox_id: str) -> tuple[str, ...]: ...

    async def create_container(self, sandbox_id: str, config: ContainerConfig, sandbox: SandboxConfig) -> str: ...

    async def start_container(self, container_id: str) -> None: ...

    async def stop_container(self, container_id: str, grace_s: float) -> None:
        """Sends SIGTERM, and SIGKILL after the grace period. Returns after the container has ended.

        A second call can shorten the grace period.
        """
        ...

    async def remove_container(self, container_id: str) -> None: ...

    async def list_containers(self, pod_uid: str = "") -> Sequence[tuple[PodIdentity, Container]]:
        """Returns the containers of one pod or of all pods.

        They contain no start and end times, exit code and log path; `container` returns these.
        """
        ...

    async def container(self, container_id: str) -> Container: ...

    async def update_resources(self, container_id: str, resources: Resources) -> None: ...

    async def usage(self) -> Sequence[ContainerUsage]: ...

    async def exec_sync(self, container_id: str, command: Sequence[str], timeout_s: float) -> ExecResult:
        """Runs a command in a container. Raises RuntimeTimeout if it does not end in time."""
        ...

    async def exec_url(
        self, container_id: str, command: Sequence[str], *, stdin: bool, stdout: bool, stderr: bool, tty: bool
    ) -> str:
        """Returns the URL of the runtime's streaming server for the client's upgraded connection."""
        ...

    async def attach_url(self, container_id: str, *, stdin: bool, stdout: bool, stderr: bool, tty: bool) -> str: ...

    async def port_forward_url(self, sandbox_id: str, ports: Sequence[int]) -> str: ...

    async def reopen_log(self, container_id: str) -> None: ...

    async def image(self, name: str) -> Image | None: ...

    async def images(self) -> Sequence[Image]: ...

    async def pull_image(self, name: str, credentials: RegistryCredentials | None = None) -> str:
        """Returns the runtime's reference of the image.

        If `credentials` is None, the request to the registry contains none.
        """
        ...

    async def image_layers(self, image_id: str) -> Sequence[str]:
        """Returns the directories of the image's layers, the uppermost first. They exist as long as the image."""
        ...

    async def close(self) -> None: ...
