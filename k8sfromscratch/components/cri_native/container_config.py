"""Converts a container's configuration of CRI to a description for the package `native_runtime`."""

import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.components.cri_native.records import RuntimeRecord
from k8sfromscratch.linux.capabilities import read_capabilities
from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.native_runtime.images import ImageStore, StoredImage
from k8sfromscratch.native_runtime.seccomp import InvalidProfile, read_profile
from k8sfromscratch.native_runtime.specification import (
    DEFAULT_CAPABILITIES,
    Container,
    Device,
    Limits,
    Mount,
    Namespaces,
    Process,
)
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.requests import read_seccomp_type

DEFAULT_GROUP = "/kfs"
"""The control group above those of pods for which the kubelet selects none."""
PROPAGATIONS = {number: name for name, number in cri.MOUNT_PROPAGATIONS.items()}
_OWN_NAMES = ("pts", "ptmx", "console", "shm", "mqueue", "fd")
"""Names in /dev that each container has for itself."""


def build_container(
    config: Any,
    sandbox_config: Any,
    sandbox: RuntimeRecord,
    image: StoredImage,
    store: ImageStore,
    group: str,
    target: ProcessId | None,
) -> Container:
    """`config` is a ContainerConfig, and `target` the process whose process namespace the container joins, or None."""
    security = config.linux.security_context
    return Container(
        process=_build_process(config, sandbox_config, image),
        layers=tuple(str(store.layer_path(layer)) for layer in image.layers),
        group=group,
        namespaces=_build_namespaces(security, sandbox, target),
        mounts=tuple(_build_mounts(config, sandbox, is_readonly=security.readonly_rootfs)),
        devices=tuple(_build_devices(config)),
        masked_paths=tuple(security.masked_paths),
        readonly_paths=tuple(security.readonly_paths),
        is_root_readonly=security.readonly_rootfs,
        is_privileged=security.privileged,
        limits=build_limits(config.linux.resources),
        log=str(Path(sandbox_config.log_directory, config.log_path)) if config.log_path else "",
        is_stdin_once=config.stdin_once,
    )


def build_limits(resources: Any) -> Limits:
    return Limits(
        cpu_shares=resources.cpu_shares,
        cpu_quota_us=resources.cpu_quota,
        cpu_period_us=resources.cpu_period,
        memory_bytes=resources.memory_limit_in_bytes,
        cpuset_cpus=resources.cpuset_cpus,
        cpuset_mems=resources.cpuset_mems,
        huge_pages={limit.page_size: limit.limit for limit in resources.hugepage_limits},
    )


def _build_process(config: Any, sandbox_config: Any, image: StoredImage) -> Process:
    security, defaults = config.linux.security_context, image.config
    # A command replaces the image's entry point and its arguments, and arguments only the latter.
    entrypoint = config.command or defaults.get("Entrypoint") or ()
    arguments = config.args or (() if config.command else defaults.get("Cmd") or ())
    return Process(
        arguments=(*entrypoint, *arguments),
        environment=(
            *(defaults.get("Env") or ()),
            f"HOSTNAME={sandbox_config.hostname or os.uname().nodename}",
            *(f"{variable.key}={variable.value}" for variable in config.envs),
        ),
        working_dir=config.working_dir or defaults.get("WorkingDir") or "/",
        user=_find_user(security, defaults.get("User") or "0"),
        groups=tuple(security.supplemental_groups),
        capabilities=tuple(sorted(_select_capabilities(security))),
        no_new_privileges=security.no_new_privs,
        seccomp=_read_seccomp(security),
        app_armor=_find_app_armor(security),
        oom_score=config.linux.resources.oom_score_adj,
        has_terminal=config.tty,
        has_stdin=config.stdin,
    )


def _find_user(security: Any, default: str) -> str:
    if security.HasField("run_as_user"):
        user = str(security.run_as_user.value)
    else:
        user = security.run_as_username or default
    return f"{user.partition(':')[0]}:{security.run_as_group.value}" if security.HasField("run_as_group") else user


def _select_capabilities(security: Any) -> set[str]:
    available = {name.removeprefix("CAP_") for name in read_capabilities()}
    added, dropped = (
        {name.upper().removeprefix("CAP_") for name in names}
        for names in (security.capabilities.add_capabilities, security.capabilities.drop_capabilities)
    )
    if security.privileged:
        return available
    selected = available if "ALL" in added else set() if "ALL" in dropped else set(DEFAULT_CAPABILITIES)
    return (selected | added - {"ALL"}) - dropped


def _read_seccomp(security: Any) -> str:
    kind = read_seccomp_type(security)
    if security.privileged or kind == cri.PROFILE_TYPES["Unconfined"]:
        return ""
    if kind == cri.PROFILE_TYPES["RuntimeDefault"]:
        return "default"
    path = security.seccomp.localhost_ref.removeprefix("localhost/")
    try:
        text = Path(path).read_text()
        read_profile(text)
    except OSError as error:
        message = f"cannot load seccomp profile {path!r}: {(error.strerror or '').lower()}"
        raise Rejected(StatusCode.INVALID_ARGUMENT, message) from error
    except InvalidProfile as error:
        raise Rejected(StatusCode.INVALID_ARGUMENT, f"{path}: {error}") from error
    return text


def _find_app_armor(security: Any) -> str:
    """Returns the name of the profile. There is no default profile, so RuntimeDefault has no effect."""
    if not security.HasField("apparmor") or security.apparmor.profile_type == cri.PROFILE_TYPES["Unconfined"]:
        return ""
    if not Path("/sys/kernel/security/apparmor").exists():
        raise Rejected(StatusCode.INVALID_ARGUMENT, "AppArmor is not supported by the kernel of this machine")
    return str(security.apparmor.localhost_ref.removeprefix("localhost/"))


def _build_namespaces(security: Any, sandbox: RuntimeRecord, target: ProcessId | None) -> Namespaces:
    options = security.namespace_options
    shared = {
        "net": options.network == cri.NAMESPACE_NODE,
        "uts": options.network == cri.NAMESPACE_NODE,
        "ipc": options.ipc == cri.NAMESPACE_NODE,
        "pid": options.pid == cri.NAMESPACE_NODE,
        "cgroup": security.privileged,
    }
    return Namespaces(sandbox.require_process(), target, tuple(name for name, is_shared in shared.items() if is_shared))


def _build_mounts(config: Any, sandbox: RuntimeRecord, *, is_readonly: bool) -> Iterator[Mount]:
    """Yields the mounts, those of parent directories first. Like containerd, creates missing directories of the host."""
    targets = {os.path.normpath(mount.container_path) for mount in config.mounts}
    mounts = [
        Mount(str(source), target, is_readonly)
        for target, source in (
            ("/etc/hostname", sandbox.directory / "hostname"),
            ("/etc/resolv.conf", sandbox.directory / "resolv.conf"),
            ("/etc/hosts", Path("/etc/hosts")),
        )
        if target not in targets and source.exists()
    ]
    for mount in config.mounts:
        target = os.path.normpath(mount.container_path)
        if f"{target}/".startswith("/proc/"):
            raise Rejected(StatusCode.INVALID_ARGUMENT, f"{target} cannot be mounted because it is inside /proc")
        if not os.path.exists(mount.host_path):
            os.makedirs(mount.host_path, exist_ok=True)
        mounts.append(Mount(mount.host_path, target, mount.readonly, PROPAGATIONS[mount.propagation]))
    yield from sorted(mounts, key=lambda mount: mount.target.rstrip("/").count("/"))


def _build_devices(config: Any) -> Iterator[Device]:
    """Yields the devices of the configuration, and for a privileged container all of the machine."""
    for device in config.devices:
        if "w" not in device.permissions:
            # Only a control group could prevent writes: they do not depend on the mount or the mode.
            raise Rejected(StatusCode.INVALID_ARGUMENT, f"{device.host_path}: read-only devices are not supported")
        yield from _find_devices(os.path.realpath(device.host_path), device.container_path)
    if config.linux.security_context.privileged:
        for path in _list_machine_devices():
            with suppress(Rejected, FileNotFoundError):  # other files, and devices that were removed just now
                yield from _find_devices(path, path)


def _list_machine_devices() -> Iterator[str]:
    for directory, directories, files in os.walk("/dev"):
        if directory == "/dev":
            directories[:] = [name for name in directories if name not in _OWN_NAMES]
        yield from (f"{directory}/{name}" for name in files if name not in _OWN_NAMES)


def _find_devices(source: str, target: str) -> Iterator[Device]:
    """Yields the device, or all devices in a directory. Raises Rejected for other files, and OSError."""
    status = os.lstat(source)
    if stat.S_ISDIR(status.st_mode):
        for name in sorted(os.listdir(source)):
            yield from _find_devices(f"{source}/{name}", f"{target}/{name}")
    elif stat.S_ISBLK(status.st_mode) or stat.S_ISCHR(status.st_mode):
        yield Device(target, stat.S_ISBLK(status.st_mode), status.st_rdev)
    else:
        raise Rejected(StatusCode.INVALID_ARGUMENT, f"{source}: not a device node")
