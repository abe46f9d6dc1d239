"""Builds the configurations that a container runtime needs for a pod: one for its sandbox, one for each container.

The caller passes addresses, environment, mounts and the image's user. If a specification is not supported or not valid,
the functions raise ConfigError, so that the runtime never receives it.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.app_armor import profile_of
from k8sfromscratch.core.containers.cgroup_tree import pod_group
from k8sfromscratch.core.containers.environment import ConfigError, expand_words
from k8sfromscratch.core.containers.huge_pages import find_limits
from k8sfromscratch.core.containers.names import ClusterDns, build_pod_dns, fully_qualified_name, host_name
from k8sfromscratch.core.containers.resources import container_resources
from k8sfromscratch.core.containers.runtime_config import (
    AppArmorProfile,
    ContainerConfig,
    ContainerDevices,
    Device,
    Mount,
    Namespaces,
    Placement,
    PortMapping,
    Resources,
    SandboxConfig,
    SeccompProfile,
    Security,
)
from k8sfromscratch.core.containers.runtime_state import PodRuntime
from k8sfromscratch.core.containers.sysctls import to_dotted

SPEC_HASH_ANNOTATION = "io.kubernetes.container.hash"
RESOURCES_ANNOTATION = "io.kubernetes.container.resources"
"""The requests and limits with which the container was created, as JSON."""
TERMINATION_PATH_ANNOTATION = "io.kubernetes.container.terminationMessagePath"
TERMINATION_POLICY_ANNOTATION = "io.kubernetes.container.terminationMessagePolicy"
HOSTNAME_LENGTH_MAX = 64
"""The kernel's limit, which also limits setHostnameAsFQDN."""


@record
class NodeFacts:
    """Properties of the node that all of its pods share.

    `seccomp_directory` contains the Localhost profiles. `seccomp_default` is the profile type of containers without a
    profile. `pod_pids_max` is the maximum number of processes in a pod, 0 for no limit.
    """

    name: str
    dns: ClusterDns
    log_root: str = "/var/log/pods"
    seccomp_directory: str = "/var/lib/kubelet/seccomp"
    memory_bytes: int = 1 << 33
    seccomp_default: str = "Unconfined"
    pod_pids_max: int = 0
    huge_page_sizes: tuple[int, ...] = ()
    """In bytes. Empty if the node has reserved none."""


@record
class ImageUser:
    """The user that the image specifies: a number, or a name that was not resolved."""

    uid: int | None = None
    username: str = ""


def log_directory(pod: Object, root: str) -> str:
    meta = pod["metadata"]
    return f"{root}/{meta['namespace']}_{meta['name']}_{meta['uid']}"


def build_sandbox_config(
    pod: Object, attempt: int, node: NodeFacts, runtime_class: Object | None = None, root_id: int | None = None
) -> SandboxConfig:
    """Builds the configuration of a sandbox. `runtime_class` is the pod's RuntimeClass, if it has one.

    A pod with `hostUsers: false` needs `root_id`, the first of its IDs on the node.
    """
    meta, body = pod["metadata"], pod["spec"]
    assert spec.has_user_namespace(pod) == (root_id is not None), "the caller reserves the IDs"
    context = body.get("securityContext") or {}
    privileged = any((c.get("securityContext") or {}).get("privileged") for c in spec.all_containers(pod))
    # A pod on the host's network also uses the host's name. Runtimes reject another one.
    hostname = "" if spec.is_on_host_network(pod) else host_name(pod, node.name)
    if body.get("setHostnameAsFQDN") and hostname:
        hostname = fully_qualified_name(pod, node.dns.domain) or hostname
        if len(hostname) > HOSTNAME_LENGTH_MAX:
            raise ConfigError(
                f"the fully qualified name {hostname!r} is longer than a host name may be ({HOSTNAME_LENGTH_MAX})"
            )
    return SandboxConfig(
        name=meta["name"],
        namespace=meta["namespace"],
        uid=meta["uid"],
        attempt=attempt,
        hostname=hostname,
        log_directory=log_directory(pod, node.log_root),
        dns=build_pod_dns(pod, node.dns),
        port_mappings=_port_mappings(pod),
        labels=meta.get("labels") or {},
        annotations=meta.get("annotations") or {},
        cgroup_parent=pod_group(pod),
        sysctls={to_dotted(s["name"]): str(s["value"]) for s in context.get("sysctls") or []},
        namespaces=_namespaces(body, root_id),
        security=Security(
            run_as_user=context.get("runAsUser"),
            run_as_group=context.get("runAsGroup") if context.get("runAsUser") is not None else None,
            supplemental_groups=_groups(context),
            has_strict_groups=spec.has_strict_groups(pod),
            privileged=privileged,
            seccomp=SeccompProfile("RuntimeDefault"),
        ),
        runtime_handler=str((runtime_class or {}).get("handler", "")),
    )


def _namespaces(body: Object, root_id: int | None) -> Namespaces:
    return Namespaces(
        host_network=bool(body.get("hostNetwork")),
        host_pid=bool(body.get("hostPID")),
        host_ipc=bool(body.get("hostIPC")),
        shared_pid=bool(body.get("shareProcessNamespace")),
        root_id=root_id,
    )


def _port_mappings(pod: Object) -> tuple[PortMapping, ...]:
    if spec.is_on_host_network(pod):
        return ()
    return tuple(
        PortMapping(port["containerPort"], port["hostPort"], port.get("protocol") or "TCP", port.get("hostIP") or "")
        for container in spec.all_containers(pod)
        for port in container.get("ports") or []
        if port.get("hostPort")
    )


def build_container_config(
    pod: Object,
    container: Object,
    attempt: int,
    *,
    image_ref: str,
    image_user: ImageUser,
    env: Mapping[str, str],
    mounts: Sequence[Mount],
    devices: Sequence[Device] = (),
    plugin_devices: ContainerDevices = ContainerDevices(),
    placement: Placement = Placement(),
    node: NodeFacts,
    runtime: PodRuntime = PodRuntime(),
    volume_groups: Sequence[int] = (),
) -> ContainerConfig:
    security = merge_security_contexts(pod, container, node)
    _check_user(pod, container, security, image_user)
    if security.run_as_group is not None and security.run_as_user is None:  # runtimes reject a group without a user
        uid = None if image_user.username else image_user.uid or 0
        security = replace(security, run_as_user=uid, run_as_username=image_user.username)
    name = container["name"]
    return ContainerConfig(
        name=name,
        attempt=attempt,
        image=image_ref,
        command=expand_words(container.get("command") or (), env),
        args=expand_words(container.get("args") or (), env),
        working_dir=container.get("workingDir") or "",
        env=tuple(env.items()),
        mounts=(*plugin_devices.mounts, *mounts),
        devices=(*plugin_devices.devices, *devices),
        cdi_devices=plugin_devices.cdi_devices,
        annotations={
            **plugin_devices.annotations,
            SPEC_HASH_ANNOTATION: spec.spec_hash(container),
            RESOURCES_ANNOTATION: json.dumps(container.get("resources") or {}),
            TERMINATION_PATH_ANNOTATION: container.get("terminationMessagePath") or "/dev/termination-log",
            TERMINATION_POLICY_ANNOTATION: container.get("terminationMessagePolicy") or "File",
        },
        log_path=f"{name}/{attempt}.log",
        stdin=bool(container.get("stdin")),
        stdin_once=bool(container.get("stdinOnce")),
        tty=bool(container.get("tty")),
        resources=replace(
            place_resources(container_resources(pod, container, node.memory_bytes), placement),
            huge_page_limits=find_limits(container, node.huge_page_sizes),
        ),
        security=replace(
            security, supplemental_groups=(*security.supplemental_groups, *plugin_devices.groups, *volume_groups)
        ),
        target_id=_find_target(container, runtime),
    )


def place_resources(resources: Resources, placement: Placement) -> Resources:
    """Adds the processors and memory that the node has assigned to a container.

    Exclusive processors need no limit of processor time. A limit would only delay the container in each period.
    """
    return replace(
        resources,
        cpuset_cpus=placement.cpus,
        cpuset_mems=placement.memory_nodes,
        cpu_quota_us=0 if placement.has_exclusive_cpus else resources.cpu_quota_us,
    )


def _find_target(container: Object, runtime: PodRuntime) -> str:
    """Returns the id of the container whose processes an ephemeral container sees, or an empty string."""
    name = container.get("targetContainerName")
    if not name:
        return ""
    target = runtime.latest(name)
    if target is None:
        raise ConfigError(f"unable to find target container {name}")
    return target.id


def merge_security_contexts(pod: Object, container: Object, node: NodeFacts) -> Security:
    """Merges the security contexts of the pod and the container. The container's values have priority."""
    of_pod = pod["spec"].get("securityContext") or {}
    own = container.get("securityContext") or {}
    effective = {**of_pod, **{key: value for key, value in own.items() if value is not None}}
    capabilities = own.get("capabilities") or {}
    privileged = bool(own.get("privileged"))
    if own.get("procMount") not in (None, "Default", "Unmasked"):
        raise ConfigError(f"procMount {own['procMount']!r} is not supported")
    return Security(
        run_as_user=effective.get("runAsUser"),
        run_as_group=effective.get("runAsGroup"),
        supplemental_groups=_groups(of_pod),
        has_strict_groups=spec.has_strict_groups(pod),
        privileged=privileged,
        readonly_rootfs=bool(own.get("readOnlyRootFilesystem")),
        no_new_privileges=own.get("allowPrivilegeEscalation") is False,
        add_capabilities=tuple(capabilities.get("add") or ()),
        drop_capabilities=tuple(capabilities.get("drop") or ()),
        seccomp=_seccomp(effective.get("seccompProfile"), node, privileged),
        unmasked_proc=own.get("procMount") == "Unmasked",
        app_armor=_app_armor(pod, container),
    )


def _seccomp(profile: Object | None, node: NodeFacts, privileged: bool) -> SeccompProfile:
    if privileged or not profile:
        return SeccompProfile("Unconfined" if privileged else node.seccomp_default)
    kind = profile.get("type", "")
    if kind not in ("RuntimeDefault", "Unconfined", "Localhost"):
        raise ConfigError(f"seccomp profile type {kind!r} is not supported")
    return SeccompProfile(
        kind, f"{node.seccomp_directory}/{profile['localhostProfile']}" if kind == "Localhost" else ""
    )


def _app_armor(pod: Object, container: Object) -> AppArmorProfile | None:
    profile = profile_of(pod, container)
    return None if profile is None else AppArmorProfile(profile["type"], profile.get("localhostProfile") or "")


def _groups(context: Object) -> tuple[int, ...]:
    groups = [*(context.get("supplementalGroups") or [])]
    if context.get("fsGroup") is not None:
        groups.append(context["fsGroup"])
    return tuple(groups)


def _check_user(pod: Object, container: Object, security: Security, image_user: ImageUser) -> None:
    """Checks runAsNonRoot. Raises ConfigError if the user is root or unknown."""
    own = (container.get("securityContext") or {}).get("runAsNonRoot")
    of_pod = (pod["spec"].get("securityContext") or {}).get("runAsNonRoot")
    if not (of_pod if own is None else own):
        return
    location = (
        f'(pod: "{pod["metadata"]["name"]}_{pod["metadata"]["namespace"]}({pod["metadata"]["uid"]})", container:'
        f" {container['name']})"
    )
    if security.run_as_user is not None:
        if security.run_as_user == 0:
            raise ConfigError(f"container's runAsUser breaks non-root policy {location}")
    elif image_user.username:
        raise ConfigError(
            f"container has runAsNonRoot and image has non-numeric user ({image_user.username}), cannot verify user is"
            f" non-root {location}"
        )
    elif (image_user.uid or 0) == 0:
        raise ConfigError(f"container has runAsNonRoot and image will run as root {location}")
