"""The settings that every cluster has, in the lab and on your own machines, and the data that the roles get from them.

    inventories/lab.yaml, LAB_* ─► ClusterSpec ─┐
                                                ├─► ClusterSettings.build_host_data ─► host.data ─► roles
    the file in KFS_MACHINES ────► OwnMachines ─┘

To add a setting, add a field to `ClusterSettings` and read it in a role from `machine.settings`. Both files then accept it,
it has a variable LAB_*, and the reference page lists it. docs/contributing/add_a_setting.md has all steps.
"""

import re
from collections.abc import Iterator, Mapping
from functools import partial
from ipaddress import IPv4Address, IPv4Network, IPv6Network
from pathlib import Path
from pkgutil import resolve_name
from typing import Annotated, Any, Literal, Self
from urllib.parse import urlsplit

import yaml
from pydantic import AfterValidator, Field, field_validator, model_validator

from k8sfromscratch.core.network.families import is_ip
from k8sfromscratch.core.network.load_balancers.address_pools import parse_range
from k8sfromscratch.provisioning import decrypted, sops
from k8sfromscratch.provisioning.model import yaml_12
from k8sfromscratch.provisioning.model.decisions.collisions import Kind, Use, check_collisions
from k8sfromscratch.provisioning.model.ip_families import (
    NODE_MASK_SIZES,
    POD_CIDR_IPV6,
    SERVICE_CIDR_IPV6,
    IpFamilies,
    Network,
    check_ipv6_services,
    select_versions,
)
from k8sfromscratch.provisioning.model.registries import check_registries
from k8sfromscratch.provisioning.model.sections.addons import Addons
from k8sfromscratch.provisioning.model.sections.addresses import CertificateName, DirectHost, OptionalHost, ProxyUrl
from k8sfromscratch.provisioning.model.sections.alerts import ONLY_SECTION, Alerts
from k8sfromscratch.provisioning.model.sections.containerd import ContainerdConfig
from k8sfromscratch.provisioning.model.sections.credentials import URL, hide_password
from k8sfromscratch.provisioning.model.sections.flags import ComponentFlags, read_flags
from k8sfromscratch.provisioning.model.sections.hooks import Hook
from k8sfromscratch.provisioning.model.sections.manifests import Sources
from k8sfromscratch.provisioning.model.sections.nodes import Labels, NodeSettings, Taints
from k8sfromscratch.provisioning.model.sections.programs import Programs
from k8sfromscratch.provisioning.model.sections.section import FROM_COMMAS, FROM_YAML
from k8sfromscratch.provisioning.model.sections.shares import Share
from k8sfromscratch.provisioning.model.sections.storage import (
    FROM_EXPORT,
    FROM_SWITCH,
    Backups,
    ExternalEtcd,
    SharedStorage,
)
from k8sfromscratch.provisioning.model.sections.users import Users
from k8sfromscratch.provisioning.paths import resolve_path


def describe_problem(problem: Any) -> str:
    """Returns the field, if it has one, and the message of an error of pydantic."""
    field = ".".join(map(str, problem["loc"]))
    if problem["type"] == "extra_forbidden":  # YAML reads `password:secret` as one name
        field = re.sub(r"([:= ]).+", r"\1(hidden)", field, flags=re.DOTALL)
    message = str(problem["msg"]).removeprefix("Value error, ")
    if isinstance(value := problem["input"], str):
        message = message.replace(value, hide_password(value))
    message = decrypted.hide(message)
    return f"{field}: {message}" if field else message


def check_odd(masters: int) -> None:
    """Raises ValueError if the number of masters is even. pydantic's validators expect this exception."""
    if masters % 2 == 0:
        raise ValueError(
            f"{masters} masters tolerate no more failures than {masters - 1}, but one more can"
            " fail: choose an odd number"
        )


def check_ranges(ranges: str) -> str:
    """Raises ValueError if `ranges` is not a comma-separated list of networks and `FIRST-LAST`. It may be empty."""
    for text in filter(None, ranges.split(",")):
        parse_range(text)
    return ranges


def _check_file(path: str, model: str) -> str:
    """Returns the absolute path of a component's configuration, or "" if `path` is empty.

    `model` is `MODULE:CLASS` below `components`. It is imported only now, because the expressions' compiler loads slowly,
    and few clusters have such a file. Raises ValueError if the component would not start with the file.
    """
    if not path:
        return ""
    from k8sfromscratch.component_base.configuration_file import decode_yaml

    file = resolve_path(path)
    try:
        text = sops.read_text(file)
    except OSError as error:
        raise ValueError(f"{file}: {error.strerror}") from error
    try:
        if yaml_12.load(text) is None:
            raise ValueError(f"{file} is empty")
    except yaml.YAMLError as error:
        line, cause = yaml_12.explain(error, text)
        raise ValueError(f"{file}:{line}: {cause}") from error
    resolve_name(f"k8sfromscratch.components.{model}").parse(decode_yaml(text.encode()))
    return str(file)


_AUTHENTICATION = partial(_check_file, model="apiserver.decisions.authn.configuration:AuthenticationConfiguration")
_SCHEDULER = partial(_check_file, model="scheduler.decisions.configuration:KubeSchedulerConfiguration")


class ClusterSettings(ComponentFlags):
    """Settings of a cluster that are the same for all kinds of machines. Files are those of the control host."""

    kfs_version: str = Field(
        "",
        pattern=r"^(\d+\.\d+\.\d+\S*)?$",
        description="the only release of k8sfromscratch that may deploy this cluster",
    )
    runtime: Literal["containerd", "docker"] = Field("containerd", description="container runtime of the kubelets")
    containerd_program: Literal["bundled", "machine"] = Field(
        "bundled",
        description="`machine` runs the machine's own containerd and runc, such as version 2, instead of ours",
    )
    containerd_config: ContainerdConfig = Field(
        "", description="TOML that is merged into containerd's config.toml, such as a second runtime"
    )
    cgroup_driver: Literal["cgroupfs", "systemd"] = Field(
        "cgroupfs",
        description="cgroupfs, or systemd for slices as cgroups of pods; drain the nodes before you change it",
    )
    node_labels: Labels = Field({}, description="labels of all nodes; in an inventory also of a host or a group")
    node_taints: Taints = Field([], description="taints of all nodes, such as `gpu=true:NoSchedule`")
    masters_run_pods: bool | None = Field(
        None, description="whether masters run ordinary pods; by default only in a cluster without workers"
    )
    nodes: Annotated[dict[str, NodeSettings], FROM_YAML] = Field(
        {}, description="`labels`, `taints`, `programs` and flags of single nodes, by the node's name"
    )
    programs: Programs = Field(
        {},
        description="upstream's programs that replace our components, such as `{kube-scheduler: bin/kube-scheduler}`",
    )
    kubeadm_join: bool = Field(
        False, description="accept bootstrap tokens, and publish what `kubeadm join` of a worker needs"
    )
    api_address: OptionalHost = Field(
        "",
        description="IP address or DNS name of the API in the kubeconfig; by default `api_virtual_address` or the first master",
    )
    api_names: Annotated[list[CertificateName], FROM_COMMAS] = Field(
        [], description="more DNS names and IP addresses in the certificate of the API"
    )
    api_virtual_address: IPv4Address | None = Field(
        None, description="free address of the masters' network that moves to a master whose apiserver is ready"
    )
    addons: Annotated[Addons, FROM_YAML] = Field(
        Addons(), description=f"switches such as `{{ingress: false}}`, for {', '.join(Addons.model_fields)}"
    )
    cni: Literal["flannel", "none"] = Field(
        "flannel", description="network plugin; with none, you install one; it cannot change while the cluster runs"
    )
    kube_proxy: bool = Field(
        True,
        description="false leaves Services to your network plugin, such as Cilium; it needs `cni: none`, and can"
        " later change only to true",
    )
    manifests: Sources = Field([], description="your own manifests, kustomizations and Helm charts, applied in order")
    users: Users = Field(
        [], description="people and CI jobs: `name`, `role` (admin, edit, view or plan), `namespaces` and `has_keys`"
    )
    hooks: Annotated[list[Hook], FROM_YAML] = Field(
        [], description="pyinfra deploy files that run before or after a role"
    )
    http_proxy: ProxyUrl = Field("", description="URL of the proxy through which machines get packages and images")
    https_proxy: ProxyUrl = Field("", description="URL of the proxy for HTTPS; by default `http_proxy`")
    no_proxy: Annotated[list[DirectHost], FROM_COMMAS] = Field(
        [], description="hosts, domains and ranges that need no proxy, in addition to those of the cluster"
    )
    swap: Literal["allow", "refuse"] = Field(
        "allow", description="whether machines may have swap space; pods never use it"
    )
    pod_cidr: IPv4Network = Field(IPv4Network("10.244.0.0/16"), description="addresses of pods")
    service_cidr: IPv4Network = Field(
        IPv4Network("10.96.0.0/16"), description="cluster IPs of Services: `kubernetes` has .1, `kube-dns` has .10"
    )
    ip_families: IpFamilies = Field(
        "ipv4", description="`ipv4`, `ipv6`, or `ipv4,ipv6` for dual stack: addresses of pods, Services and nodes"
    )
    pod_cidr_ipv6: IPv6Network = Field(POD_CIDR_IPV6, description="IPv6 addresses of pods")
    service_cidr_ipv6: IPv6Network = Field(SERVICE_CIDR_IPV6, description="IPv6 cluster IPs of Services")
    node_port_range: str = Field(
        "30000-32767", pattern=r"^\d{1,5}-\d{1,5}$", description="ports of Services of type NodePort"
    )
    cluster_domain: str = Field(
        "cluster.local", pattern=r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$", description="domain of Services in DNS"
    )
    backend: Literal["vxlan", "host-gw", "wireguard"] = Field(
        "vxlan",
        description="how packets travel to pods on other machines: vxlan, host-gw (routes) or wireguard (encrypted)",
    )
    direct_routing: bool = Field(
        False, description="with vxlan: machines in the same network use routes instead of the tunnel"
    )
    control_plane: Literal["separate", "single", "compact"] = Field(
        "separate",
        description=(
            "single: apiserver, controller manager and scheduler of a master run in one process; compact: so do also"
            " kubelet, kube-proxy and flanneld of each node"
        ),
    )
    load_balancer_addresses: str = Field(
        "",
        description="free addresses of the machines' network for Services of type LoadBalancer; if empty, they get none",
    )
    fast_failover: bool = Field(
        True,
        description="nodes ping each other, so that traffic and Deployments leave a dead machine within seconds; if"
        " false, upstream's times apply",
    )
    max_batch_size: Share = Field(
        "50%",
        description="number or percentage of the workers that may restart or reboot together, if their workloads allow"
        " it; a batch has at least one",
    )
    max_failed_workers: Share = Field(
        "10%",
        description="number or percentage of the workers (rounded up) that may die or hang before a rollout stops",
    )
    shutdown_grace_s: float = Field(
        0.0,
        ge=0,
        description="seconds in which all pods of a machine end before it stops; if 0, they run until the end",
    )
    metrics_address: IPv4Address = Field(
        IPv4Address("127.0.0.1"),
        description=(
            "address on which scheduler and controller manager serve /metrics; with `monitoring` or `alerts`, it is"
            " always 0.0.0.0"
        ),
    )
    certificate_lifetime_hours: float = Field(
        8760.0,
        ge=0.1,
        le=87600,
        description="time for which certificates are valid; machines renew theirs when a third of it is left",
    )
    history_minutes: int = Field(
        5, ge=1, description="time for which etcd keeps earlier versions of objects, for `kfs history`"
    )
    log_endpoint: Annotated[str, Field(pattern=r"^(https?://[^/]+/.+)?$"), URL] = Field(
        "",
        description="URL of Loki's push API or of an OpenTelemetry collector, which receives the logs of all nodes",
    )
    monitoring: bool = Field(
        False, description="run Prometheus, which reads the metrics of all components, pods and Services"
    )
    monitoring_disk_gb: int = Field(
        0, ge=0, description="persistent volume of Prometheus; with 0, its data are deleted with its pod"
    )
    alerts: Annotated[Alerts | None, ONLY_SECTION, FROM_YAML] = Field(
        None,
        description="send alerts to a `webhook` or by `mail`, and call the URL `heartbeat` while the cluster works",
    )
    authentication_config: Annotated[str, AfterValidator(_AUTHENTICATION)] = Field(
        "", description="file with an AuthenticationConfiguration, so that users sign in with an OIDC issuer"
    )
    scheduler_config: Annotated[str, AfterValidator(_SCHEDULER)] = Field(
        "", description="file with a KubeSchedulerConfiguration, whose profiles decide how pods are placed"
    )
    backups: Annotated[Backups | None, FROM_SWITCH, FROM_YAML] = Field(
        None,
        description="scheduled backups: true, false, or `recipients`, `schedule`, `keep`, `keep_daily`, `destination` and `s3`."
        " By default, only labs have none.",
    )
    shared_storage: Annotated[SharedStorage | None, FROM_EXPORT] = Field(
        None,
        description="storage of the class `shared`: an NFS export as SERVER:/PATH, or a directory that all machines share."
        " Labs of containers have their own.",
    )
    external_etcd: Annotated[ExternalEtcd | None, FROM_YAML] = Field(
        None, description="your own etcd cluster instead of ours: `endpoints`, `ca_file`, `cert_file`, `key_file`"
    )
    registry: bool = Field(
        False, description="run a registry for images on the first master, port 5000, to which this host can push"
    )
    registries: Annotated[str, AfterValidator(check_registries)] = Field(
        "",
        description="directory with mirrors and certificates of registries, in the format of containerd's /etc/containerd/certs.d",
    )

    @field_validator("cni", mode="before")
    @classmethod
    def _explain_plugin(cls, value: object) -> object:
        if isinstance(value, str) and value.lower() in ("calico", "canal", "cilium", "weave", "kube-router"):
            raise ValueError("set `cni: none`, and list the plugin's file or chart in `manifests`")
        return value

    @field_validator("service_cidr", "pod_cidr")
    @classmethod
    def _check_size(cls, network: IPv4Network) -> IPv4Network:
        if network.prefixlen > 20:
            raise ValueError(f"{network} is too small: a /20 or larger is needed")
        return network

    @field_validator("load_balancer_addresses")
    @classmethod
    def _check_load_balancer_addresses(cls, ranges: str) -> str:
        return check_ranges(ranges)

    @model_validator(mode="after")
    def _check_ranges(self) -> Self:
        check_collisions(self._list_own_ranges())
        if self.has_ipv6:
            check_ipv6_services(self.service_cidr_ipv6)
        low, high = map(int, self.node_port_range.split("-"))
        if not 1 <= low <= high <= 65535:
            raise ValueError(f"node_port_range {self.node_port_range} is not a range of ports")
        return self

    @model_validator(mode="after")
    def _check_workers(self) -> Self:
        texts = [self.apiserver_flags, *(node.apiserver_flags for node in self.nodes.values())]
        if self.control_plane != "separate" and any("workers" in read_flags("apiserver_flags", text) for text in texts):
            raise ValueError("apiserver_flags: --workers needs control_plane: separate")
        return self

    @model_validator(mode="after")
    def _check_kube_proxy(self) -> Self:
        if self.kube_proxy:
            return self
        if self.cni == "flannel":
            raise ValueError("kube_proxy: false needs `cni: none` and a network plugin that implements Services")
        if self.load_balancer_ranges:
            raise ValueError(
                "load_balancer_addresses: our kube-proxy announces these addresses. With `kube_proxy: false`, give them"
                " to the load balancer of your network plugin instead"
            )
        places: list[ClusterSettings | NodeSettings] = [self, *self.nodes.values()]
        if any(place.kube_proxy_flags or "kube-proxy" in place.programs for place in places):
            raise ValueError("kube_proxy is false: remove kube_proxy_flags, and kube-proxy from programs")
        return self

    def select_backups(self, *, is_lab: bool) -> Backups | None:
        """Returns None if the cluster has no scheduled backups."""
        setting = self.backups or Backups(enabled=not is_lab)
        return setting if setting.enabled else None

    def __hash__(self) -> int:
        """pydantic's own hash fails for lists and mappings."""
        return hash(self.model_dump_json())

    def check_machines(self, addresses: Mapping[str, str]) -> None:
        """Raises ValueError if the settings do not fit the machines. `addresses` maps their names to their addresses."""
        self.check_room_for_nodes(len(addresses))
        if unknown := [name for name in self.nodes if name not in addresses]:
            raise ValueError(f"nodes: the cluster has no node {unknown[0]}, only {', '.join(addresses)}")
        hosts = [Use(Kind.HOST, f"the address of {name}", address) for name, address in addresses.items()]
        check_collisions([*self.list_address_uses(), *(host for host in hosts if is_ip(host.addresses))])

    def list_address_uses(self) -> Iterator[Use]:
        """Yields all ranges and IP addresses of the settings, except the machines' IPv4 addresses."""
        yield from self._list_own_ranges()
        for text in filter(None, self.load_balancer_ranges.split(",")):
            yield Use(Kind.POOL, "load_balancer_addresses", text.strip())
        if self.api_virtual_address:
            yield Use(Kind.HOST, "api_virtual_address", str(self.api_virtual_address))
        if is_ip(self.api_address):
            yield Use(Kind.TARGET, "api_address", self.api_address)
        for url in self.external_etcd.endpoints if self.external_etcd else ():
            if is_ip(host := urlsplit(url).hostname or ""):
                yield Use(Kind.TARGET, "external_etcd", host)

    def _list_own_ranges(self) -> Iterator[Use]:
        for name in ("pod_cidr", "service_cidr", *(("pod_cidr_ipv6", "service_cidr_ipv6") if self.has_ipv6 else ())):
            yield Use(Kind.SEPARATE, name, str(getattr(self, name)))

    def check_room_for_nodes(self, nodes: int) -> None:
        """Raises ValueError if a range of pods has no room for the ranges of all nodes."""
        for name in select_versions(self.ip_families, "pod_cidr", "pod_cidr_ipv6"):
            network: Network = getattr(self, name)
            mask_size = NODE_MASK_SIZES[network.version]
            if 2.0 ** (mask_size - network.prefixlen) < nodes:
                raise ValueError(f"{name} {network} is too small: each of the {nodes} nodes needs a /{mask_size}")

    @property
    def node_services(self) -> list[str]:
        """The names of the services that each node runs, separately or in one process."""
        switches = {"kubelet": True, "kube-proxy": self.kube_proxy, "flanneld": self.cni == "flannel"}
        return [name for name, is_on in switches.items() if is_on]

    @property
    def has_prometheus(self) -> bool:
        return self.monitoring or self.alerts is not None

    @property
    def has_ipv6(self) -> bool:
        return "ipv6" in self.ip_families

    @property
    def pod_ranges(self) -> list[Network]:
        """The range of pods of each IP family."""
        return select_versions(self.ip_families, self.pod_cidr, self.pod_cidr_ipv6)

    @property
    def service_ranges(self) -> list[Network]:
        """The range of Services of each IP family."""
        return select_versions(self.ip_families, self.service_cidr, self.service_cidr_ipv6)

    @property
    def api_service_address(self) -> str:
        """Cluster IP of the Service `kubernetes`, the first address of the range."""
        return str(self.service_ranges[0].network_address + 1)

    @property
    def dns_address(self) -> str:
        """Cluster IP of the Service `kube-dns`, the tenth address of the range."""
        return str(self.service_ranges[0].network_address + 10)

    @property
    def load_balancer_ranges(self) -> str:
        """Addresses of Services of type LoadBalancer, in the format of `check_ranges`."""
        return self.load_balancer_addresses

    def dump_settings(self) -> dict[str, Any]:
        """Returns the fields of `ClusterSettings` as JSON values.

        `pod_cidr` and `service_cidr` contain the range of each IP family, separated by commas.
        """
        fields = ClusterSettings.model_fields.keys() - {"ip_families", "pod_cidr_ipv6", "service_cidr_ipv6"}
        return self.model_dump(mode="json", include=fields) | {
            "pod_cidr": ",".join(map(str, self.pod_ranges)),
            "service_cidr": ",".join(map(str, self.service_ranges)),
            "load_balancer_addresses": self.load_balancer_ranges,
        }

    def dump_for_hosts(self) -> dict[str, Any]:
        """The same as `dump_settings`, but the address ranges keep the form of the file, so that it validates again."""
        ranges = {"ip_families", "pod_cidr", "pod_cidr_ipv6", "service_cidr", "service_cidr_ipv6"}
        return self.dump_settings() | self.model_dump(mode="json", include=ranges)

    @property
    def default_grace_period_s(self) -> float:
        """Time without a heartbeat after which a node of usual speed is not ready. Upstream's is 50 s."""
        return 40.0 if self.fast_failover else 50.0

    def build_host_data(
        self,
        name: str,
        first_master: IPv4Address | str,
        directory: Path,
        *,
        timeout_factor: float = 1,
        node_monitor_grace_period_s: float | None = None,
        shares_disk: bool = False,
    ) -> dict[str, Any]:
        """Returns the data that each host of the cluster `name` has. The inventory adds the node's name and addresses.

        `first_master` is the address of the first master.

        The deployment writes the certificates and the kubeconfig to `directory`. `timeout_factor` multiplies the time limits
        of health checks. `shares_disk` is true if others can fill the machines' disk.
        """
        return self.dump_for_hosts() | {
            "cluster_name": name,
            "api_address": str(self.api_address or self.api_virtual_address or first_master),
            "api_service_address": self.api_service_address,
            "dns_address": self.dns_address,
            "pki_directory": str(directory / "pki"),
            "admin_kubeconfig": str(directory / "admin.kubeconfig"),
            "timeout_factor": timeout_factor,
            "node_monitor_grace_period_s": node_monitor_grace_period_s or self.default_grace_period_s,
            "shares_disk": shares_disk,
        }
