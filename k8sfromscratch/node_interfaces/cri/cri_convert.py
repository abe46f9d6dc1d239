"""Converts the kubelet's values to CRI's messages and back.

Requests are nested dicts, which protobuf accepts for message fields.
"""

import json
from datetime import UTC, datetime, timedelta
from typing import Any

from k8sfromscratch.core.containers.container_config import RESOURCES_ANNOTATION, SPEC_HASH_ANNOTATION
from k8sfromscratch.core.containers.protected_paths import MASKED_PATHS, READONLY_PATHS
from k8sfromscratch.core.containers.runtime_config import (
    ContainerConfig,
    Namespaces,
    Resources,
    SandboxConfig,
    SeccompProfile,
    Security,
)
from k8sfromscratch.core.containers.runtime_features import HandlerFeatures, RuntimeFeatures
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, Sandbox
from k8sfromscratch.core.containers.user_namespaces import IDS_PER_POD
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.interface import ContainerUsage, Image, PodIdentity

POD_NAME_LABEL = "io.kubernetes.pod.name"
POD_NAMESPACE_LABEL = "io.kubernetes.pod.namespace"
POD_UID_LABEL = "io.kubernetes.pod.uid"
CONTAINER_NAME_LABEL = "io.kubernetes.container.name"
RESTART_COUNT_ANNOTATION = "io.kubernetes.container.restartCount"

_STATES = {
    cri.CONTAINER_CREATED: ContainerState.CREATED,
    cri.CONTAINER_RUNNING: ContainerState.RUNNING,
    cri.CONTAINER_EXITED: ContainerState.EXITED,
}

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

Fields = dict[str, Any]


# Requests


def sandbox_config(config: SandboxConfig) -> Fields:
    fields: Fields = {
        "metadata": {"name": config.name, "uid": config.uid, "namespace": config.namespace, "attempt": config.attempt},
        "hostname": config.hostname,
        "log_directory": config.log_directory,
        "port_mappings": [
            {
                "protocol": cri.PROTOCOLS[p.protocol],
                "container_port": p.container_port,
                "host_port": p.host_port,
                "host_ip": p.host_ip,
            }
            for p in config.port_mappings
        ],
        "labels": _with_pod_labels(config.labels, config),
        "annotations": dict(config.annotations),
        "linux": {
            "cgroup_parent": config.cgroup_parent,
            "sysctls": dict(config.sysctls),
            "security_context": {
                "namespace_options": _namespaces(config.namespaces),
                "privileged": config.security.privileged,
                "readonly_rootfs": config.security.readonly_rootfs,
                "seccomp": _seccomp(config.security.seccomp),
                **_user(config.security),
            },
        },
    }
    if config.dns is not None:
        fields["dns_config"] = {
            "servers": config.dns.servers,
            "searches": config.dns.searches,
            "options": config.dns.options,
        }
    return fields


def container_config(config: ContainerConfig, sandbox: SandboxConfig) -> Fields:
    return {
        "metadata": {"name": config.name, "attempt": config.attempt},
        "image": {"image": config.image},
        "command": config.command,
        "args": config.args,
        "working_dir": config.working_dir,
        "envs": [{"key": key, "value": value} for key, value in config.env],
        "mounts": [
            {
                "container_path": m.container_path,
                "host_path": m.host_path,
                "readonly": m.readonly,
                "propagation": cri.MOUNT_PROPAGATIONS[m.propagation],
                "recursive_read_only": m.is_recursive,
                # Files then have the same owners in the pod as on the node, whichever IDs the pod has.
                "uidMappings": _map_ids(sandbox.namespaces),
                "gidMappings": _map_ids(sandbox.namespaces),
            }
            for m in config.mounts
        ],
        "devices": [
            {"container_path": d.container_path, "host_path": d.host_path, "permissions": d.permissions}
            for d in config.devices
        ],
        "CDI_devices": [{"name": name} for name in config.cdi_devices],
        "labels": _with_pod_labels(config.labels, sandbox) | {CONTAINER_NAME_LABEL: config.name},
        "annotations": {**config.annotations, RESTART_COUNT_ANNOTATION: str(config.attempt)},
        "log_path": config.log_path,
        "stdin": config.stdin,
        "stdin_once": config.stdin_once,
        "tty": config.tty,
        "linux": {
            "resources": resources(config.resources),
            "security_context": _container_security(config.security, sandbox.namespaces, config.target_id),
        },
    }


def pod_filter(uid: str) -> Fields:
    """Returns the filter for listings: one pod, or all if `uid` is empty."""
    return {"label_selector": {POD_UID_LABEL: uid}} if uid else {}


def resources(limits: Resources) -> Fields:
    return {
        "cpu_shares": limits.cpu_shares,
        "cpu_quota": limits.cpu_quota_us,
        "cpu_period": limits.cpu_period_us,
        "memory_limit_in_bytes": limits.memory_limit_bytes,
        "oom_score_adj": limits.oom_score_adj,
        "cpuset_cpus": limits.cpuset_cpus,
        "cpuset_mems": limits.cpuset_mems,
        "hugepage_limits": [{"page_size": size, "limit": limit} for size, limit in limits.huge_page_limits.items()],
    }


def _container_security(security: Security, namespaces: Namespaces, target_id: str) -> Fields:
    is_unmasked = security.unmasked_proc or security.privileged
    namespace_options = _namespaces(namespaces)
    if target_id and namespace_options["pid"] == cri.NAMESPACE_CONTAINER:
        namespace_options |= {"pid": cri.NAMESPACE_TARGET, "target_id": target_id}
    return {
        "capabilities": {
            "add_capabilities": security.add_capabilities,
            "drop_capabilities": security.drop_capabilities,
        },
        "privileged": security.privileged,
        "namespace_options": namespace_options,
        "readonly_rootfs": security.readonly_rootfs,
        "run_as_username": security.run_as_username,
        "no_new_privs": security.no_new_privileges,
        "masked_paths": () if is_unmasked else MASKED_PATHS,
        "readonly_paths": () if is_unmasked else READONLY_PATHS,
        "seccomp": _seccomp(security.seccomp),
        **_app_armor(security),
        **_user(security),
    }


def _app_armor(security: Security) -> Fields:
    """Returns the AppArmor profile.

    Without one, the runtime uses its default profile if the kernel supports AppArmor.
    """
    profile = security.app_armor
    return (
        {}
        if profile is None
        else {"apparmor": {"profile_type": cri.PROFILE_TYPES[profile.type], "localhost_ref": profile.name}}
    )


def _user(security: Security) -> Fields:
    fields: Fields = {
        "supplemental_groups": security.supplemental_groups,
        "supplemental_groups_policy": cri.GROUPS_STRICT if security.has_strict_groups else cri.GROUPS_MERGE,
    }
    if security.run_as_user is not None:
        fields["run_as_user"] = {"value": security.run_as_user}
    if security.run_as_group is not None:
        fields["run_as_group"] = {"value": security.run_as_group}
    return fields


def _seccomp(profile: SeccompProfile) -> Fields:
    return {"profile_type": cri.PROFILE_TYPES[profile.type], "localhost_ref": profile.path}


def _namespaces(namespaces: Namespaces) -> Fields:
    pid = (
        cri.NAMESPACE_NODE
        if namespaces.host_pid
        else cri.NAMESPACE_POD
        if namespaces.shared_pid
        else cri.NAMESPACE_CONTAINER
    )
    ids = _map_ids(namespaces)
    return {
        "userns_options": {"mode": cri.NAMESPACE_POD, "uids": ids, "gids": ids} if ids else None,
        "network": cri.NAMESPACE_NODE if namespaces.host_network else cri.NAMESPACE_POD,
        "pid": pid,
        "ipc": cri.NAMESPACE_NODE if namespaces.host_ipc else cri.NAMESPACE_POD,
    }


def _map_ids(namespaces: Namespaces) -> list[Fields]:
    return [] if namespaces.root_id is None else [{"host_id": namespaces.root_id, "length": IDS_PER_POD}]


def _with_pod_labels(labels: Any, pod: SandboxConfig) -> dict[str, str]:
    return {**labels, POD_NAME_LABEL: pod.name, POD_NAMESPACE_LABEL: pod.namespace, POD_UID_LABEL: pod.uid}


# Responses


def listed_sandbox(item: Any) -> tuple[PodIdentity, Sandbox]:
    meta = item.metadata
    return PodIdentity(meta.uid, meta.namespace, meta.name), Sandbox(
        item.id, meta.attempt, item.state == cri.SANDBOX_READY, _moment(item.created_at)
    )


def listed_container(item: Any) -> tuple[PodIdentity, Container]:
    container = Container(
        id=item.id,
        name=item.metadata.name,
        sandbox_id=item.pod_sandbox_id,
        attempt=item.metadata.attempt,
        state=_STATES.get(item.state, ContainerState.UNKNOWN),
        created_at=_moment(item.created_at),
        image=item.image.image,
        image_ref=item.image_ref,
        spec_hash=item.annotations.get(SPEC_HASH_ANNOTATION, ""),
        resources=json.loads(item.annotations.get(RESOURCES_ANNOTATION, "null")),
    )
    return _identity(item.labels), container


def container_status(status: Any) -> Container:
    """Converts a container's status. `sandbox_id` is empty, since only the listing contains it."""
    return Container(
        id=status.id,
        name=status.metadata.name,
        sandbox_id="",
        attempt=status.metadata.attempt,
        state=_STATES.get(status.state, ContainerState.UNKNOWN),
        created_at=_moment(status.created_at),
        started_at=_moment(status.started_at) if status.started_at > 0 else None,
        finished_at=_moment(status.finished_at) if status.finished_at > 0 else None,
        exit_code=status.exit_code,
        reason=status.reason,
        message=status.message,
        image=status.image.image,
        image_ref=status.image_ref,
        spec_hash=status.annotations.get(SPEC_HASH_ANNOTATION, ""),
        log_path=status.log_path,
        user=_describe_user(status.user.linux) if status.user.HasField("linux") else None,
        recursive_paths=tuple(mount.container_path for mount in status.mounts if mount.recursive_read_only),
    )


def _describe_user(user: Any) -> Fields:
    groups = {"supplementalGroups": list(user.supplemental_groups)} if user.supplemental_groups else {}
    return {"linux": {"uid": user.uid, "gid": user.gid, **groups}}


def features(status: Any) -> RuntimeFeatures:
    """Converts the features in the runtime's status."""
    handlers = {
        handler.name: HandlerFeatures(handler.features.recursive_read_only_mounts, handler.features.user_namespaces)
        for handler in status.runtime_handlers
    }
    return RuntimeFeatures(handlers, status.features.supplemental_groups_policy)


def image(item: Any) -> Image:
    uid = item.uid.value if item.HasField("uid") else None
    return Image(item.id, tuple(item.repo_tags), tuple(item.repo_digests), item.size, uid, item.username)


def usage(item: Any) -> ContainerUsage:
    return ContainerUsage(
        container_id=item.attributes.id,
        name=item.attributes.metadata.name,
        pod=_identity(item.attributes.labels),
        moment=_moment(max(item.cpu.timestamp, item.memory.timestamp)),
        cpu_total_ns=item.cpu.usage_core_nano_seconds.value,
        memory_working_set_bytes=item.memory.working_set_bytes.value,
        memory_usage_bytes=item.memory.usage_bytes.value,
        memory_rss_bytes=item.memory.rss_bytes.value,
        filesystem_used_bytes=item.writable_layer.used_bytes.value,
        filesystem_inodes_used=item.writable_layer.inodes_used.value,
    )


def _identity(labels: Any) -> PodIdentity:
    return PodIdentity(
        labels.get(POD_UID_LABEL, ""), labels.get(POD_NAMESPACE_LABEL, ""), labels.get(POD_NAME_LABEL, "")
    )


def _moment(nanoseconds: int) -> datetime:
    return _EPOCH + timedelta(microseconds=nanoseconds // 1000)
