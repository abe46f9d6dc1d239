"""Describes a container completely: what it runs, what it sees, and what it may use.

The description is a JSON file in the container's directory. The processes that start the container read it.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.processes import ProcessId

DEFAULT_CAPABILITIES = (
    *("AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "NET_RAW"),
    *("SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"),
)
"""What root in a container may do. Docker and containerd have the same list."""

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class Process:
    """A program and its rights. `user` is `USER[:GROUP]`, each a number or a name in the image.

    `seccomp` is empty for no profile, `default`, or the JSON of a profile.
    """

    arguments: tuple[str, ...]
    environment: tuple[str, ...] = ()
    working_dir: str = "/"
    user: str = "0"
    groups: tuple[int, ...] = ()
    capabilities: tuple[str, ...] = DEFAULT_CAPABILITIES
    no_new_privileges: bool = False
    seccomp: str = "default"
    app_armor: str = ""
    oom_score: int = 0
    has_terminal: bool = False
    has_stdin: bool = False


@dataclass(frozen=True)
class Mount:
    """A file or directory of the machine in the container. `propagation` is that of a Kubernetes volume mount."""

    source: str
    target: str
    is_readonly: bool = False
    propagation: str = "None"


@dataclass(frozen=True)
class Device:
    """A device file. `number` is its `st_rdev`."""

    target: str
    is_block: bool
    number: int


@dataclass(frozen=True)
class Limits:
    """Limits of a control group. For each field, 0 keeps the present value.

    `cpu_quota_us` is the processor time in each period, and -1 removes the limit.
    """

    cpu_shares: int = 0
    cpu_quota_us: int = 0
    cpu_period_us: int = 0
    memory_bytes: int = 0
    cpuset_cpus: str = ""
    cpuset_mems: str = ""
    huge_pages: Mapping[str, int] = field(default_factory=dict)
    """Bytes by page size, such as `2MB`. Here 0 means that the container can use none."""


@dataclass(frozen=True)
class Namespaces:
    """Selects the namespaces of a container.

    `sandbox` is a process whose network, host name and IPC namespaces the container joins. Without it, the container
    creates its own. `pid` is a process whose process namespace it joins. Those in `shared_with_host` stay the machine's:
    any of `net`, `uts`, `ipc`, `pid` and `cgroup`.
    """

    sandbox: ProcessId | None = None
    pid: ProcessId | None = None
    shared_with_host: tuple[str, ...] = ()


@dataclass(frozen=True)
class Container:
    """A container. `layers` are directories, the uppermost first. `group` is its control group, such as `/kfs/ID`.

    `log` is the path of the log in the format of CRI, or empty. `is_stdin_once` closes the input when the first client
    that sent input closes it.
    """

    process: Process
    layers: tuple[str, ...]
    group: str
    hostname: str = ""
    namespaces: Namespaces = Namespaces()
    mounts: tuple[Mount, ...] = ()
    devices: tuple[Device, ...] = ()
    masked_paths: tuple[str, ...] = ()
    readonly_paths: tuple[str, ...] = ()
    is_root_readonly: bool = False
    is_privileged: bool = False
    limits: Limits = Limits()
    log: str = ""
    is_stdin_once: bool = False


@dataclass(frozen=True)
class Sandbox:
    """The namespaces of a pod. `shared_with_host` is as in `Namespaces`. The sandbox has no `pid` namespace of its own
    unless `is_pid_shared`.
    """

    group: str
    hostname: str = ""
    shared_with_host: tuple[str, ...] = ()
    is_pid_shared: bool = False
    sysctls: dict[str, str] = field(default_factory=dict)


def encode(value: Container | Sandbox | Process) -> str:
    return json.dumps(asdict(value))


def decode_process(fields: dict[str, Any]) -> Process:
    return Process(**_with_tuples(fields))


def decode_sandbox(fields: dict[str, Any]) -> Sandbox:
    return Sandbox(**_with_tuples(fields))


def read_container(path: Path) -> Container:
    fields = _with_tuples(json.loads(path.read_text()))
    namespaces = _with_tuples(fields["namespaces"])
    for name in ("sandbox", "pid"):
        namespaces[name] = ProcessId(*namespaces[name]) if namespaces[name] else None
    fields["process"] = decode_process(fields["process"])
    fields["namespaces"] = Namespaces(**namespaces)
    fields["mounts"] = tuple(Mount(**mount) for mount in fields["mounts"])
    fields["devices"] = tuple(Device(**device) for device in fields["devices"])
    fields["limits"] = Limits(**fields["limits"])
    return Container(**fields)


def _with_tuples(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: tuple(value) if isinstance(value, list) else value for name, value in fields.items()}
