"""Converts configurations of CRI to the bodies of Docker's request `POST /containers/create`.

Docker has no sandboxes. As in upstream's cri-dockerd, a sandbox is a container that only sleeps. The other containers of
the pod join its namespaces.
"""

import json
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.linux.capabilities import has_all_capabilities
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.requests import read_seccomp_type

TYPE_LABEL = "io.kubernetes.docker.type"
SANDBOX_TYPE, CONTAINER_TYPE = "podsandbox", "container"
SANDBOX_ID_LABEL = "io.kubernetes.sandbox.id"
LOG_PATH_LABEL = "io.kubernetes.container.logpath"
METADATA_LABEL = "io.kubernetes.docker.metadata"
"""CRI's metadata of the sandbox or container as JSON."""
MOUNTS_LABEL = "io.kubernetes.docker.mounts"
"""The field `mounts` of the container's status as JSON."""
ANNOTATION_PREFIX = "annotation."
"""Prefix of the labels that contain annotations. Docker has no annotations."""

PROPAGATIONS = {0: "", 1: "rslave", 2: "rshared"}
"""By default, Docker uses rprivate, but rslave for directories that contain its own data, such as `/`."""
SANDBOX_CPU_SHARES, SANDBOX_OOM_SCORE = 2, -998
"""Upstream's values for the sleeping container."""

DEFAULT_RUNTIME = "runc"
LIMITED_RUNTIME = "limited"
"""The name of `limited_runc` in dockerd's configuration."""

LOG_CONFIG = {"Type": "json-file", "Config": {"max-size": "10m", "max-file": "2"}}
"""Docker's own log is only a buffer, from which `container_logs` copies."""

Body = dict[str, Any]


def build_sandbox(config: Any, image: str, handler: str) -> Body:
    """`config` is a PodSandboxConfig, and `handler` the name of one of Docker's runtimes, or empty for the default."""
    security = config.linux.security_context
    is_on_host = security.namespace_options.network == cri.NAMESPACE_NODE
    metadata = {name: getattr(config.metadata, name) for name in ("name", "uid", "namespace", "attempt")}
    return {
        "Image": image,
        "Hostname": "" if is_on_host else config.hostname,
        "Labels": _labels(config, SANDBOX_TYPE, metadata),
        "HostConfig": {
            # The CNI plugins connect the empty network namespace.
            "NetworkMode": "host" if is_on_host else "none",
            "UTSMode": "host" if is_on_host else "",
            "IpcMode": "host" if security.namespace_options.ipc == cri.NAMESPACE_NODE else "shareable",
            "PidMode": "host" if security.namespace_options.pid == cri.NAMESPACE_NODE else "",
            "CgroupParent": config.linux.cgroup_parent,
            "Sysctls": dict(config.linux.sysctls),
            "ReadonlyRootfs": security.readonly_rootfs,
            "SecurityOpt": _security_options(security),
            "CpuShares": SANDBOX_CPU_SHARES,
            "OomScoreAdj": _limit_oom_score(SANDBOX_OOM_SCORE),
            "LogConfig": {"Type": "none"},
            "Runtime": handler,
        },
    }


def build_container(config: Any, sandbox_config: Any, sandbox: Body, mounts: list[Body]) -> Body:
    """`config` is a ContainerConfig, and `sandbox` what Docker returns for the sandbox's container.

    `mounts` are stored for the container's status.
    """
    security, resources = config.linux.security_context, config.linux.resources
    namespaces, sandbox_id = security.namespace_options, sandbox["Id"]
    metadata = {"name": config.metadata.name, "attempt": config.metadata.attempt}
    is_on_host = namespaces.network == cri.NAMESPACE_NODE
    return {
        "Image": config.image.image,
        "Entrypoint": list(config.command) or None,
        "Cmd": list(config.args) or None,
        "Env": [f"{env.key}={env.value}" for env in config.envs],
        "WorkingDir": config.working_dir,
        "User": _user(security),
        "OpenStdin": config.stdin,
        "StdinOnce": config.stdin_once,
        "Tty": config.tty,
        "Healthcheck": {"Test": ["NONE"]},  # Kubernetes has its own probes
        "Labels": {
            **_labels(config, CONTAINER_TYPE, metadata),
            SANDBOX_ID_LABEL: sandbox_id,
            MOUNTS_LABEL: json.dumps(mounts),
            LOG_PATH_LABEL: str(Path(sandbox_config.log_directory, config.log_path)) if config.log_path else "",
        },
        "HostConfig": {
            "NetworkMode": f"container:{sandbox_id}",
            "UTSMode": "host" if is_on_host else "",
            "IpcMode": "host" if namespaces.ipc == cri.NAMESPACE_NODE else f"container:{sandbox_id}",
            "PidMode": {
                cri.NAMESPACE_NODE: "host",
                cri.NAMESPACE_POD: f"container:{sandbox_id}",
                cri.NAMESPACE_TARGET: f"container:{namespaces.target_id}",
            }.get(namespaces.pid, ""),
            "CgroupParent": sandbox_config.linux.cgroup_parent,
            "Runtime": _choose_runtime(security, sandbox["HostConfig"]["Runtime"]),
            "LogConfig": LOG_CONFIG,
            "Mounts": [_mount(mount) for mount in config.mounts],
            "Devices": [
                {
                    "PathOnHost": device.host_path,
                    "PathInContainer": device.container_path,
                    "CgroupPermissions": device.permissions,
                }
                for device in config.devices
            ],
            "DeviceRequests": [{"Driver": "cdi", "DeviceIDs": [d.name for d in config.CDI_devices]}]
            if config.CDI_devices
            else [],
            "Privileged": security.privileged,
            "ReadonlyRootfs": security.readonly_rootfs,
            "CapAdd": list(security.capabilities.add_capabilities),
            "CapDrop": list(security.capabilities.drop_capabilities),
            "GroupAdd": [str(group) for group in security.supplemental_groups],
            "MaskedPaths": list(security.masked_paths),
            "ReadonlyPaths": list(security.readonly_paths),
            "SecurityOpt": _security_options(security),
            "CpuShares": resources.cpu_shares,
            "CpuQuota": resources.cpu_quota,
            "CpuPeriod": resources.cpu_period,
            "CpusetCpus": resources.cpuset_cpus,
            "CpusetMems": resources.cpuset_mems,
            "Memory": resources.memory_limit_in_bytes,
            "MemorySwap": resources.memory_limit_in_bytes,  # the sum of memory and swap
            "OomScoreAdj": _limit_oom_score(resources.oom_score_adj),
        },
    }


def _choose_runtime(security: Any, of_sandbox: str) -> str:
    """Docker requests all capabilities for some containers, but this machine may lack some of them."""
    needs_all = security.privileged or "ALL" in security.capabilities.add_capabilities
    return LIMITED_RUNTIME if needs_all and of_sandbox == DEFAULT_RUNTIME and not has_all_capabilities() else of_sandbox


def build_name(kind: str, pod: Any, attempt: int) -> str:
    """Returns the name that users see in `docker ps`. It has the format of upstream's cri-dockerd."""
    return f"k8s_{kind}_{pod.name}_{pod.namespace}_{pod.uid}_{attempt}"


def _labels(config: Any, kind: str, metadata: Body) -> dict[str, str]:
    annotations = {f"{ANNOTATION_PREFIX}{name}": value for name, value in config.annotations.items()}
    return {**config.labels, **annotations, TYPE_LABEL: kind, METADATA_LABEL: json.dumps(metadata)}


def _user(security: Any) -> str:
    """Returns the user and group. If it is empty, the image defines the user."""
    user = str(security.run_as_user.value) if security.HasField("run_as_user") else security.run_as_username
    return f"{user}:{security.run_as_group.value}" if security.HasField("run_as_group") else user


def _mount(mount: Any) -> Body:
    # Like containerd, creates a missing directory of the host.
    if not Path(mount.host_path).exists():
        Path(mount.host_path).mkdir(parents=True, exist_ok=True)
    return {
        "Type": "bind",
        "Source": mount.host_path,
        "Target": mount.container_path,
        "ReadOnly": mount.readonly,
        "BindOptions": {"Propagation": PROPAGATIONS[mount.propagation]},
    }


def _security_options(security: Any) -> list[str]:
    options = []
    if security.privileged or read_seccomp_type(security) == cri.PROFILE_TYPES["Unconfined"]:
        options.append("seccomp=unconfined")
    elif security.seccomp.profile_type == cri.PROFILE_TYPES["Localhost"]:
        options.append(f"seccomp={_read_profile(security.seccomp.localhost_ref)}")
    if "no_new_privs" in security.DESCRIPTOR.fields_by_name and security.no_new_privs:
        options.append("no-new-privileges")
    if "apparmor" in security.DESCRIPTOR.fields_by_name and security.HasField("apparmor"):
        options += _app_armor(security.apparmor)
    return options


def _read_profile(path: str) -> str:
    try:
        return Path(path).read_text()
    except OSError as error:
        message = f"cannot load seccomp profile {path!r}: {error.strerror}"
        raise Rejected(StatusCode.INVALID_ARGUMENT, message) from error


def _app_armor(profile: Any) -> list[str]:
    """Docker ignores the profile if the kernel does not support AppArmor."""
    if profile.profile_type == cri.PROFILE_TYPES["Unconfined"]:
        return ["apparmor=unconfined"]
    if not Path("/sys/kernel/security/apparmor").exists():
        raise Rejected(StatusCode.INVALID_ARGUMENT, "AppArmor is not supported by the kernel of this machine")
    is_local = profile.profile_type == cri.PROFILE_TYPES["Localhost"]
    return [f"apparmor={profile.localhost_ref}"] if is_local else []


def _limit_oom_score(wanted: int) -> int:
    """A machine that is itself a container may not lower OOM scores. Containers then keep the score of this process."""
    return max(wanted, int(Path("/proc/self/oom_score_adj").read_text()))
