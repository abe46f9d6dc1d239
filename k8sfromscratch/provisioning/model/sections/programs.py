"""The setting `programs`: upstream's programs that replace our components, and their command lines.

    flags of the role and of the user ─► `translate_flags` ─► the program's own `flags` ─► the unit

Our components have upstream's flags, so most words pass unchanged. The tables contain the differences to the output of
`--help` of Kubernetes 1.34.3.

Upstream's apiserver lacks the metrics API, so the add-on `metrics` then starts the Deployment `metrics-api`. With
upstream's apiserver, the deployment turns two of our controllers off. A user's own `--controllers` must then include
`-start-order-controller,-config-history-controller`, because their roles remain in the cluster. Upstream's kube-proxy
runs in the mode `nftables`.

In a container, upstream's kubelet needs `/dev/kmsg`, and the values `kernel.panic=10`, `kernel.panic_on_oops=1` and
`vm.overcommit_memory=1`. It cannot set them there. Virtual machines need no preparation. Earlier versions of a program
stay in `/usr/local/lib/k8sfromscratch/programs` until the machine is reset.
"""

import os
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Any

from pydantic import AfterValidator, Field, field_validator

from k8sfromscratch.provisioning.model.sections.flags import COMPONENTS, FlagText
from k8sfromscratch.provisioning.model.sections.section import FROM_YAML, LocalPath, Section, from_path

FLAG_SETTINGS = {
    "kube-apiserver": "apiserver_flags",
    "kube-controller-manager": "controller_manager_flags",
    "kube-scheduler": "scheduler_flags",
    "kubelet": "kubelet_flags",
    "kube-proxy": "kube_proxy_flags",
}
"""The services that can run another program, with the settings of their flags."""
KUBELET_CONFIGURATION = "/etc/kubernetes/kubelet.yaml"

_ALTERNATIVES = {"etcd": "external_etcd", "flanneld": "cni: none"}
_OTHER_DEFAULTS = {
    "kube-apiserver": ("service_cluster_ip_range",),
    "kube-controller-manager": ("controllers",),
    "kubelet": ("cluster_domain", "eviction_hard", "read_only_port", "anonymous_auth", "authorization_mode"),
    "kube-proxy": ("proxy_mode", "cluster_cidr"),
}
"""Flags whose default differs from ours, so that the command line must contain them."""
_ADDED = {
    # Our apiserver stores JSON. It must be able to read the data again.
    "kube-apiserver": ("--allow-privileged=true", "--storage-media-type=application/json"),
    "kubelet": (f"--config={KUBELET_CONFIGURATION}",),
    # The service may not change the limits of the kernel.
    "kube-proxy": ("--conntrack-max-per-core=0",),
}
_KUBELET_FIELDS = {
    "shutdown_grace_period": "shutdownGracePeriod",
    "shutdown_grace_period_critical_pods": "shutdownGracePeriodCriticalPods",
    "enable_system_log_handler": "enableSystemLogHandler",
    "enable_system_log_query": "enableSystemLogQuery",
}
"""Flags of our kubelet that upstream has only as fields of its KubeletConfiguration."""
_ONLY_OURS = ("local_volumes_dir", "sized_volumes", "node_kubeconfig")
"""With upstream's kubelet, local volumes are plain directories. Upstream's kube-proxy pings no nodes."""


class Program(Section):
    """An executable file of the control host, which the deployment copies to the machines."""

    path: LocalPath = Field(description="the program, built for the machines' architecture")
    flags: FlagText = Field("", description="more flags, which only this program checks")

    @field_validator("path")
    @classmethod
    def _check_executable(cls, path: str) -> str:
        if not Path(path).is_file() or not os.access(path, os.R_OK | os.X_OK):
            raise ValueError(f"{path} is not an executable file")
        return path


def _check_names(programs: Mapping[str, Any]) -> Mapping[str, Any]:
    for name in programs:
        if name in _ALTERNATIVES:
            raise ValueError(f"{name} cannot be replaced here: set `{_ALTERNATIVES[name]}`, and run it yourself")
        if name not in FLAG_SETTINGS:
            raise ValueError(f"{name} is no component: use {', '.join(FLAG_SETTINGS)}")
    return programs


Programs = Annotated[dict[str, Annotated[Program, from_path(Program)]], FROM_YAML, AfterValidator(_check_names)]


def translate_flags(service: str, argv: Sequence[str], program: Program) -> list[str]:
    """Returns the arguments of upstream's program for the valid command line `argv` of our component."""
    model = COMPONENTS[FLAG_SETTINGS[service]].load()
    flags = model.parse(argv)
    names = dict.fromkeys([*model.read(argv), *_OTHER_DEFAULTS.get(service, ())])
    words = [flags.format_flag(name) for name in names if name not in (*_KUBELET_FIELDS, *_ONLY_OURS)]
    if service in ("kube-controller-manager", "kube-scheduler"):  # they need these to check clients of /metrics
        path = asdict(flags)["kubeconfig"]
        words += [f"--authentication-kubeconfig={path}", f"--authorization-kubeconfig={path}"]
    return [*words, *_ADDED.get(service, ()), *shlex.split(program.flags)]


def build_kubelet_configuration(argv: Sequence[str]) -> dict[str, Any]:
    """Returns the KubeletConfiguration with the values of our kubelet's command line that upstream has no flags for."""
    flags = COMPONENTS["kubelet_flags"].load().parse(argv)
    fields = {}
    for name, field in _KUBELET_FIELDS.items():
        value = getattr(flags, name)
        fields[field] = value if isinstance(value, bool) else f"{value:f}s"
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "featureGates": {"NodeLogQuery": True} if fields["enableSystemLogQuery"] else {},
        "failSwapOn": False,  # the setting `swap` decides
        **fields,
    }
