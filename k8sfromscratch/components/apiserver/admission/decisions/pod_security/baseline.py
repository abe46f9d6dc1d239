"""The level baseline of the Pod Security Standards: forbids settings that give a pod control over its node.

Each check returns a Finding or None. The text is upstream's (k8s.io/pod-security-admission/policy), because users
search for it.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field
from typing import Any

from k8sfromscratch.api.annotations import APP_ARMOR_PREFIX, SECCOMP_CONTAINER_PREFIX, SECCOMP_POD
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.common.records import mutable_record, record


@record
class Finding:
    """A violation. It is formatted as `reason (detail)`."""

    reason: str
    detail: str


@record
class Subject:
    """The pod, or the pod template, that is checked."""

    metadata: Object
    spec: Object

    @property
    def containers(self) -> list[Object]:
        kinds = CONTAINER_FIELDS
        return [container for kind in kinds for container in self.spec.get(kind) or ()]

    @property
    def security(self) -> Object:
        found: Object = self.spec.get("securityContext") or {}
        return found

    @property
    def annotations(self) -> Mapping[str, str]:
        return self.metadata.get("annotations") or {}

    @property
    def is_windows(self) -> bool:
        return (self.spec.get("os") or {}).get("name") == "windows"

    @property
    def has_user_namespace(self) -> bool:
        return self.spec.get("hostUsers") is False


Check = Callable[[Subject], Finding | None]

_CAPABILITIES = frozenset({
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
})  # fmt: skip
_SELINUX_TYPES = frozenset({"", "container_t", "container_init_t", "container_kvm_t"})
_SYSCTLS = frozenset({
    "kernel.shm_rmid_forced", "net.ipv4.ip_local_port_range", "net.ipv4.tcp_syncookies", "net.ipv4.ping_group_range", "net.ipv4.ip_unprivileged_port_start",
})  # fmt: skip
_SYSCTLS_27 = _SYSCTLS | {"net.ipv4.ip_local_reserved_ports"}
_SYSCTLS_29 = _SYSCTLS_27 | {
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
}
_SYSCTLS_32 = _SYSCTLS_29 | {"net.ipv4.tcp_rmem", "net.ipv4.tcp_wmem"}


# Formatting


def read_security_context(container: Object) -> Object:
    return container.get("securityContext") or {}


def quote_all(items: Iterable[Any]) -> str:
    """Returns the items in quotation marks: `"a", "b"`."""
    return ", ".join(f'"{item}"' for item in items)


def format_names(what: str, items: Sequence[Any]) -> str:
    """Returns the items with their kind: `container "a"`, or `containers "a", "b"`."""
    return f"{what}{'' if len(items) == 1 else 's'} {quote_all(items)}"


@mutable_record
class Setters:
    """The pod or containers that set a forbidden value, and these values."""

    pod: bool = False
    containers: list[str] = field(default_factory=list)
    values: set[str] = field(default_factory=set)

    def __bool__(self) -> bool:
        return self.pod or bool(self.containers)

    def __str__(self) -> str:
        return " and ".join(
            [*(["pod"] if self.pod else []), *([format_names("container", self.containers)] if self.containers else [])]
        )


def find_setters(subject: Subject, bad_values: Callable[[Object], Iterable[str]]) -> Setters:
    """Finds the pod or containers that set a forbidden value.

    `bad_values` returns the forbidden values in the securityContext of the pod or a container.
    """
    found = Setters()
    values = list(bad_values(subject.security))
    found.pod = bool(values)
    found.values |= set(values)
    for container in subject.containers:
        values = list(bad_values(read_security_context(container)))
        if values:
            found.containers.append(container["name"])
            found.values |= set(values)
    return found


# Checks


def check_app_armor(subject: Subject) -> Finding | None:
    def bad(context: Object) -> Iterable[str]:
        kind = (context.get("appArmorProfile") or {}).get("type")
        return [kind] if kind not in (None, "RuntimeDefault", "Localhost") else []

    found = find_setters(subject, bad)
    annotated = sorted(
        f'{key}="{value}"'
        for key, value in subject.annotations.items()
        if key.startswith(APP_ARMOR_PREFIX)
        and value not in ("", "runtime/default")
        and not value.startswith("localhost/")
    )
    if not found and not annotated:
        return None
    values = [*sorted(found.values), *annotated]
    setters = [str(found)] if found else []
    if annotated:
        setters.append("annotation" if len(annotated) == 1 else "annotations")
    reason = "forbidden AppArmor profile" + ("" if len(values) == 1 else "s")
    return Finding(reason, f"{' and '.join(setters)} must not set AppArmor profile type to {quote_all(values)}")


def check_capabilities(subject: Subject) -> Finding | None:
    added = {
        c["name"]: set((read_security_context(c).get("capabilities") or {}).get("add") or ()) - _CAPABILITIES
        for c in subject.containers
    }
    bad = [name for name, names in added.items() if names]
    if not bad:
        return None
    capabilities = quote_all(sorted(set().union(*added.values())))
    return Finding(
        "non-default capabilities",
        f"{format_names('container', bad)} must not include {capabilities} in securityContext.capabilities.add",
    )


def check_host_namespaces(subject: Subject) -> Finding | None:
    used = [f"{name}=true" for name in ("hostNetwork", "hostPID", "hostIPC") if subject.spec.get(name)]
    return Finding("host namespaces", ", ".join(used)) if used else None


def check_host_path_volumes(subject: Subject) -> Finding | None:
    volumes = [volume["name"] for volume in subject.spec.get("volumes") or () if "hostPath" in volume]
    return Finding("hostPath volumes", format_names("volume", volumes)) if volumes else None


def check_host_ports(subject: Subject) -> Finding | None:
    used = {
        c["name"]: {str(port["hostPort"]) for port in c.get("ports") or () if port.get("hostPort")}
        for c in subject.containers
    }
    bad = [name for name, ports in used.items() if ports]
    if not bad:
        return None
    ports = sorted(set().union(*used.values()))
    verb, noun = "uses" if len(bad) == 1 else "use", "hostPort" if len(ports) == 1 else "hostPorts"
    return Finding("hostPort", f"{format_names('container', bad)} {verb} {noun} {', '.join(ports)}")


def check_host_probes(subject: Subject) -> Finding | None:
    """Forbids probes and hooks with a host, because the kubelet would send them to this host."""
    used: dict[str, set[str]] = {}
    for container in subject.containers:
        lifecycle = container.get("lifecycle") or {}
        handlers = [container.get(kind) for kind in ("livenessProbe", "readinessProbe", "startupProbe")]
        handlers += [lifecycle.get(kind) for kind in ("postStart", "preStop")]
        hosts = {
            ((handler or {}).get(how) or {}).get("host") or ""
            for handler in handlers
            for how in ("httpGet", "tcpSocket")
        } - {""}
        if hosts:
            used[container["name"]] = hosts
    if not used:
        return None
    hosts = set().union(*used.values())
    verb, noun = "uses" if len(used) == 1 else "use", "probe or lifecycle host" + ("" if len(hosts) == 1 else "s")
    return Finding(
        "probe or lifecycle host", f"{format_names('container', sorted(used))} {verb} {noun} {quote_all(sorted(hosts))}"
    )


def check_privileged(subject: Subject) -> Finding | None:
    bad = [container["name"] for container in subject.containers if read_security_context(container).get("privileged")]
    return (
        Finding("privileged", f"{format_names('container', bad)} must not set securityContext.privileged=true")
        if bad
        else None
    )


def check_proc_mount(subject: Subject) -> Finding | None:
    used = {c["name"]: read_security_context(c).get("procMount") for c in subject.containers}
    bad = [name for name, kind in used.items() if kind not in (None, "Default")]
    if not bad:
        return None
    kinds = sorted({str(used[name]) for name in bad})
    return Finding(
        "procMount", f"{format_names('container', bad)} must not set securityContext.procMount to {quote_all(kinds)}"
    )


def check_proc_mount_35(subject: Subject) -> Finding | None:
    """Like `check_proc_mount`, but allows pods with their own user namespace to use an unmasked /proc (KEP-4265)."""
    return None if subject.has_user_namespace else check_proc_mount(subject)


def build_selinux_check(allowed: frozenset[str]) -> Check:
    def check(subject: Subject) -> Finding | None:
        def bad(context: Object) -> Iterable[str]:
            options = context.get("seLinuxOptions") or {}
            if (options.get("type") or "") not in allowed:
                yield f"type {options['type']}"
            yield from (f"{part} may not be set" for part in ("user", "role") if options.get(part))

        found = find_setters(subject, bad)
        if not found:
            return None
        types = sorted(value.removeprefix("type ") for value in found.values if value.startswith("type "))
        details = [format_names("type", types)] if types else []
        details += [text for text in ("user may not be set", "role may not be set") if text in found.values]
        return Finding("seLinuxOptions", f"{found} set forbidden securityContext.seLinuxOptions: {'; '.join(details)}")

    return check


def check_seccomp_annotations(subject: Subject) -> Finding | None:
    """Checks the annotations that defined seccomp profiles before v1.19."""
    keys = [SECCOMP_POD, *(SECCOMP_CONTAINER_PREFIX + container["name"] for container in subject.containers)]
    given = {key: subject.annotations[key] for key in keys if key in subject.annotations}
    bad = sorted(
        f'{key}="{value}"'
        for key, value in given.items()
        if value not in ("runtime/default", "docker/default") and not value.startswith("localhost/")
    )
    return (
        Finding("seccompProfile", f"forbidden annotation{'' if len(bad) == 1 else 's'} {', '.join(bad)}")
        if bad
        else None
    )


def check_seccomp(subject: Subject) -> Finding | None:
    found = find_setters(subject, list_bad_seccomp)
    return (
        Finding(
            "seccompProfile",
            f"{found} must not set securityContext.seccompProfile.type to {quote_all(sorted(found.values))}",
        )
        if found
        else None
    )


def list_bad_seccomp(context: Object) -> Iterable[str]:
    profile = context.get("seccompProfile")
    return (
        [str(profile.get("type"))]
        if profile is not None and profile.get("type") not in ("RuntimeDefault", "Localhost")
        else []
    )


def build_sysctl_check(allowed: frozenset[str]) -> Check:
    def check(subject: Subject) -> Finding | None:
        bad = [sysctl["name"] for sysctl in subject.security.get("sysctls") or () if sysctl["name"] not in allowed]
        return Finding("forbidden sysctls", ", ".join(bad)) if bad else None

    return check


def check_windows_host_process(subject: Subject) -> Finding | None:
    found = find_setters(
        subject, lambda context: ["true"] if (context.get("windowsOptions") or {}).get("hostProcess") else []
    )
    return (
        Finding("hostProcess", f"{found} must not set securityContext.windowsOptions.hostProcess=true")
        if found
        else None
    )


Versions = Mapping[int, Check]
"""The forms of a check, by the minor version of the Pod Security Standards that introduced them."""

BASELINE: Mapping[str, Versions] = {
    "appArmorProfile": {0: check_app_armor},
    "capabilities_baseline": {0: check_capabilities},
    "hostNamespaces": {0: check_host_namespaces},
    "hostPathVolumes": {0: check_host_path_volumes},
    "hostPorts": {0: check_host_ports},
    "hostProbesAndHostLifecycle": {34: check_host_probes},
    "privileged": {0: check_privileged},
    "procMount": {0: check_proc_mount, 35: check_proc_mount_35},
    "seLinuxOptions": {
        0: build_selinux_check(_SELINUX_TYPES),
        31: build_selinux_check(_SELINUX_TYPES | {"container_engine_t"}),
    },
    "seccompProfile_baseline": {0: check_seccomp_annotations, 19: check_seccomp},
    "sysctls": {
        0: build_sysctl_check(_SYSCTLS),
        27: build_sysctl_check(_SYSCTLS_27),
        29: build_sysctl_check(_SYSCTLS_29),
        32: build_sysctl_check(_SYSCTLS_32),
    },
    "windowsHostProcess": {0: check_windows_host_process},
}
"""The checks in the order of evaluation. They are sorted by name."""
