"""Configurations of sandboxes and containers for the container runtime.

The types follow CRI v1, but contain only what the kubelet uses on Linux. `runtime_state` contains the observed state.
"""

from collections.abc import Mapping
from dataclasses import field

from k8sfromscratch.common.records import record


@record
class SeccompProfile:
    """A seccomp profile.

    `type` is RuntimeDefault, Unconfined or Localhost. `path` is absolute, and set only for Localhost.
    """

    type: str
    path: str = ""


@record
class AppArmorProfile:
    """An AppArmor profile.

    `type` is RuntimeDefault, Unconfined or Localhost. `name` is that of a loaded profile, for Localhost.
    """

    type: str
    name: str = ""


@record
class Namespaces:
    """Which of the host's namespaces the pod uses.

    With `shared_pid`, all containers of the pod share one process namespace. With `root_id`, the pod has a user namespace,
    and its user and group 0 have this ID on the node.
    """

    host_network: bool = False
    host_pid: bool = False
    host_ipc: bool = False
    shared_pid: bool = False
    root_id: int | None = None


@record
class Security:
    """Security settings of one container. If a value is None, the image or the runtime decides.

    With `has_strict_groups`, the user does not get the groups that the image's /etc/group lists for it.
    """

    run_as_user: int | None = None
    run_as_group: int | None = None
    supplemental_groups: tuple[int, ...] = ()
    has_strict_groups: bool = False
    privileged: bool = False
    readonly_rootfs: bool = False
    no_new_privileges: bool = False
    add_capabilities: tuple[str, ...] = ()
    drop_capabilities: tuple[str, ...] = ()
    seccomp: SeccompProfile = SeccompProfile("Unconfined")
    unmasked_proc: bool = False
    app_armor: AppArmorProfile | None = None
    run_as_username: str = ""


@record
class Resources:
    """Limits and priorities for CPU and memory.

    `cpu_quota_us` applies to a period of `cpu_period_us`. Zero means no limit for it and for `memory_limit_bytes`.
    """

    cpu_shares: int = 0
    cpu_quota_us: int = 0
    cpu_period_us: int = 100_000
    memory_limit_bytes: int = 0
    oom_score_adj: int = 0
    huge_page_limits: Mapping[str, int] = field(default_factory=dict)
    """Bytes by page size, such as `2MB`."""
    cpuset_cpus: str = ""
    cpuset_mems: str = ""
    """The processors and NUMA nodes that the container can use, such as `0-3,8`. If empty, they are not limited."""


@record
class Dns:
    """The content of resolv.conf."""

    servers: tuple[str, ...] = ()
    searches: tuple[str, ...] = ()
    options: tuple[str, ...] = ()


@record
class PortMapping:
    container_port: int
    host_port: int
    protocol: str = "TCP"
    host_ip: str = ""


@record
class SandboxConfig:
    """Configuration of a pod's sandbox.

    `log_directory` is absolute, and the containers' `log_path` is relative to it. If `cgroup_parent` is empty, the
    runtime selects the cgroup. `runtime_handler` is the name of one of its configurations, or empty for the default.
    """

    name: str
    namespace: str
    uid: str
    attempt: int
    hostname: str
    log_directory: str
    dns: Dns | None = None
    port_mappings: tuple[PortMapping, ...] = ()
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    cgroup_parent: str = ""
    sysctls: Mapping[str, str] = field(default_factory=dict)
    namespaces: Namespaces = Namespaces()
    security: Security = Security()
    runtime_handler: str = ""


@record
class Mount:
    """A mount in a container. `propagation` is None, HostToContainer or Bidirectional, like in a volume mount.

    With `is_recursive`, the mounts below a read-only one are read-only too.
    """

    container_path: str
    host_path: str
    readonly: bool = False
    propagation: str = "None"
    is_recursive: bool = False


@record
class Device:
    """A device of the node in a container.

    `permissions` contains r (read), w (write) and m (create the device's file).
    """

    container_path: str
    host_path: str
    permissions: str = "mrw"


@record
class Placement:
    """The processors and NUMA nodes that the node has assigned to a container, such as `0-3,8`, or empty for all.

    A container that has them exclusively needs no limit of processor time.
    """

    cpus: str = ""
    memory_nodes: str = ""
    has_exclusive_cpus: bool = False


@record
class ContainerDevices:
    """What a container needs for the devices of device plugins.

    `cdi_devices` are names such as `example.com/gpu=0`. The runtime finds their files and settings itself, by the
    Container Device Interface (CDI).
    """

    env: Mapping[str, str] = field(default_factory=dict)
    mounts: tuple[Mount, ...] = ()
    devices: tuple[Device, ...] = ()
    annotations: Mapping[str, str] = field(default_factory=dict)
    cdi_devices: tuple[str, ...] = ()
    groups: tuple[int, ...] = ()
    """Groups that the container's user needs for the devices."""


@record
class ContainerConfig:
    """Configuration of one container.

    `image` is the id or name of an image on the node. The runtime returns `labels` and `annotations` when it lists
    containers. If each container of the pod has its own process namespace, this container uses that of the container
    `target_id` instead.
    """

    name: str
    attempt: int
    image: str
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    working_dir: str = ""
    env: tuple[tuple[str, str], ...] = ()
    mounts: tuple[Mount, ...] = ()
    devices: tuple[Device, ...] = ()
    cdi_devices: tuple[str, ...] = ()
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    log_path: str = ""
    stdin: bool = False
    stdin_once: bool = False
    tty: bool = False
    resources: Resources = Resources()
    security: Security = Security()
    target_id: str = ""
