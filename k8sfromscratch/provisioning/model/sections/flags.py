"""The user's additional flags of each component. The component's own parser checks them.

    flags of the role ─► flags of all nodes ─► flags of this node        a later source replaces a flag of an earlier one

The file can only be checked flag by flag. `merge_flags` also finds contradictions to the flags of the role.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pkgutil import resolve_name
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, ValidationError, ValidationInfo, field_validator

from k8sfromscratch.component_base.flags import FlagError, Flags
from k8sfromscratch.provisioning.model.sections.section import Section

_OURS = "the deployment depends on its own value"


@dataclass(frozen=True)
class Component:
    """`package` is below `k8sfromscratch.components`, and `model` is the class in its module `config`."""

    package: str
    model: str
    reserved: Mapping[str, str] = field(default_factory=dict)
    """Flag → why the user cannot set it. Other values would lose data or split the cluster."""
    scanned: Sequence[str] = ()
    """Flags that a unit has even with their default. Scanners for the CIS benchmark would assume an unsafe one."""

    def load(self) -> type[Flags]:
        """Imports the class only now, because most clusters have no additional flags."""
        model: type[Flags] = resolve_name(f"k8sfromscratch.components.{self.package}.config:{self.model}")
        return model


def _reserve(flags: str, **settings: str) -> dict[str, str]:
    return dict.fromkeys(flags.split(), _OURS) | {flag: f"set {setting} instead" for flag, setting in settings.items()}


COMPONENTS = {
    "etcd_flags": Component(
        "etcd",
        "EtcdFlags",
        _reserve(
            "name data_dir wal_dir config_file force_new_cluster initial_cluster initial_cluster_state"
            " initial_cluster_token initial_advertise_peer_urls listen_peer_urls"
        ),
    ),
    "apiserver_flags": Component(
        "apiserver",
        "ApiServerFlags",
        _reserve(
            "secure_port anonymous_auth encryption_provider_config",
            etcd_servers="external_etcd",
            service_cluster_ip_range="service_cidr",
        ),
        ("profiling",),
    ),
    "controller_manager_flags": Component(
        "controller_manager",
        "ControllerManagerFlags",
        _reserve("", cluster_cidr="pod_cidr", service_cluster_ip_range="service_cidr"),
        ("profiling", "terminated_pod_gc_threshold"),
    ),
    "scheduler_flags": Component("scheduler", "SchedulerFlags", scanned=("profiling",)),
    "kubelet_flags": Component(
        "kubelet",
        "KubeletFlags",
        _reserve("hostname_override cluster_dns healthz_port", cluster_domain="cluster_domain"),
        ("anonymous_auth", "authorization_mode", "read_only_port"),
    ),
    "kube_proxy_flags": Component("proxy", "ProxyFlags", _reserve("hostname_override", cluster_cidr="pod_cidr")),
    "flannel_flags": Component(
        "flannel",
        "FlannelFlags",
        _reserve(
            "node_name public_ip public_ipv6 cni_conf_file healthz_port", cluster_cidr="pod_cidr", backend="backend"
        ),
    ),
    "cri_dockerd_flags": Component("cri_dockerd", "DockerFlags"),
    "balancer_flags": Component("balancer", "BalancerFlags", _reserve("port backends healthz_port")),
    "log_collector_flags": Component("log_collector", "LogCollectorFlags"),
}
"""By the name of the setting."""
EXTENDED = frozenset({"enable_admission_plugins", "disable_admission_plugins", "register_with_taints"})
"""Lists to which the user's values are added. Replacing them would remove a protection without notice."""


def read_flags(setting: str, text: str) -> dict[str, list[str]]:
    """Returns the values of each flag in a shell's command line, by field. Raises ValueError."""
    component = COMPONENTS[setting]
    words = shlex.split(text)
    if {"-h", "-help", "--help"} & set(words):
        raise ValueError(f"--help is no setting: run `python -m k8sfromscratch.components.{component.package} --help`")
    try:
        given = component.load().read(words) if words else {}
    except FlagError as error:
        raise ValueError(str(error)) from error
    for name in given:
        if name in component.reserved:
            raise ValueError(f"--{name.replace('_', '-')} cannot be set: {component.reserved[name]}")
    return given


def check_flags(setting: str, text: str) -> str:
    """Raises ValueError for an unknown or reserved flag, and for a value that is invalid on its own."""
    for name, values in read_flags(setting, text).items():
        try:
            COMPONENTS[setting].load().from_texts({name: values})
        except FlagError as error:
            if error.__cause__ is None:
                raise ValueError(str(error)) from error
            if isinstance(error.__cause__, ValidationError):
                for problem in error.__cause__.errors():
                    if problem["loc"][:1] == (name,):
                        message = problem["msg"].removeprefix("Value error, ")
                        raise ValueError(f"invalid value for --{name.replace('_', '-')}: {message}") from error
    return text


def merge_flags(setting: str, argv: Sequence[str], texts: Sequence[str]) -> list[str]:
    """Returns the command line `argv` with the user's flags. Raises ValueError if the component would reject it."""
    if not any(texts):
        return list(argv)
    model = COMPONENTS[setting].load()
    merged = model.read(argv)
    for text in texts:
        for name, values in read_flags(setting, text).items():
            merged[name] = [",".join([*merged.get(name, ()), *values])] if name in EXTENDED else values
    try:
        model.from_texts(merged)
    except FlagError as error:
        raise ValueError(str(error)) from error
    return [f"--{name.replace('_', '-')}={value}" for name, values in merged.items() for value in values]


def _join_words(value: Any) -> Any:
    is_words = isinstance(value, list | tuple) and all(isinstance(word, str) for word in value)
    return shlex.join(value) if is_words else value


def _check_printable(text: str) -> str:
    if not "".join(shlex.split(text)).isprintable():
        raise ValueError("a flag contains a line break or another control character")
    return text


FlagText = Annotated[
    str, BeforeValidator(_join_words, json_schema_input_type=str | list[str]), AfterValidator(_check_printable)
]
"""A command line with a shell's quotes. The file can also contain a list of words."""


class ComponentFlags(Section):
    """The settings in `COMPONENTS`, for the cluster or for one node."""

    etcd_flags: FlagText = Field("", description="more flags of etcd, such as `--quota-backend-bytes=4000000000`")
    apiserver_flags: FlagText = Field("", description="more flags of kube-apiserver, such as `--event-ttl=2h`")
    controller_manager_flags: FlagText = Field("", description="more flags of kube-controller-manager")
    scheduler_flags: FlagText = Field("", description="more flags of kube-scheduler")
    kubelet_flags: FlagText = Field(
        "", description="more flags of the kubelet, such as `--cpu-manager-policy=static --kube-reserved=cpu=200m`"
    )
    kube_proxy_flags: FlagText = Field("", description="more flags of kube-proxy")
    flannel_flags: FlagText = Field("", description="more flags of flanneld")
    cri_dockerd_flags: FlagText = Field("", description="more flags of cri-dockerd, with the runtime docker")
    balancer_flags: FlagText = Field("", description="more flags of the workers' balancer for several apiservers")
    log_collector_flags: FlagText = Field("", description="more flags of the log collector")

    @field_validator(*COMPONENTS)
    @classmethod
    def _check_flags(cls, text: str, info: ValidationInfo) -> str:
        return check_flags(str(info.field_name), text)
