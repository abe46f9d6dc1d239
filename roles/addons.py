"""Objects that the cluster needs from its start: the administrators' rights, the nodes' labels, DNS, storage,
addresses for load balancers, Ingresses, Gateways, metrics, and agreements about services.

The first master that is up applies them. It uses the kubeconfig of the super-administrator, whose rights do not depend on any
object. The administrator's kubeconfig is written on the control host only after that: an interrupted upgrade leaves the
previous one, which still works.
"""

import base64
import math
import shlex
from collections.abc import Sequence
from functools import cache
from hashlib import sha256

import yaml
from pyinfra.api import FunctionCommand
from pyinfra.context import host

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.components.dns.config import build_corefile, build_name_block
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.components.ingress.decisions.gateways.statuses import build_class_status
from k8sfromscratch.core.network.ingress.references import CONTROLLER, DEFAULT_CLASS, GATEWAY_CLASSES
from k8sfromscratch.machine_tool.api import Object, read_manifests
from k8sfromscratch.machine_tool.layout import (
    API_PORT,
    MANIFESTS,
    PYTHON,
    REGISTRY_PORT,
)
from k8sfromscratch.machine_tool.objects import REMOVED, REPLACEABLE, list_created
from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.cluster import alerts
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.cluster.logins import USER
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File, render
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation, role
from k8sfromscratch.provisioning.operations.facts import CommandSucceeds
from k8sfromscratch.provisioning.operations.files import control_host_file, files
from k8sfromscratch.provisioning.plan import CLUSTER

SCRAPE_INTERVAL_S = 15
KEPT_VERSION = "the add-ons keep their version until a deployment reaches all machines"
HOST_NAME = "host.kfs.internal"
"""The name with which the pods of a lab reach the control host."""


@role("Add-ons")
def addons(machine: Machine, *, with_dns_pods: bool = True) -> None:
    """Applies the add-ons, and writes the administrator's kubeconfig. Call it on masters, after `control_plane`.

    Without `with_dns_pods`, call the role `dns_pods` later.
    """
    if _is_partial_upgrade(machine):
        machine.deployment.report.notes.append(KEPT_VERSION)
        return
    texts = render_addons(machine)
    manifests = [
        File(f"{MANIFESTS}/{name}.yaml", _omit_encrypted(machine, text), has_secrets=name.endswith("-login"))
        for name, text in texts.items()
    ]
    kubeconfigs = [machine.kubeconfig("admin"), machine.kubeconfig("super-admin")]
    files("Manifests", [*kubeconfigs, *manifests], unless=lambda: _has_lost_outdated_worker(machine))
    if machine is machine.deployment.leading_master:
        _report_waiting_taints(machine)
        _report_missing_alerts(machine)
        objects = [manifest for text in texts.values() for manifest in read_manifests(text)]
        _applied("Objects", [manifest for manifest in objects if with_dns_pods or not _runs_dns(manifest)])
        control_host_file("The administrator's kubeconfig", machine.pki.administrators_kubeconfig())


@role("DNS")
def dns_pods(machine: Machine) -> None:
    """Starts the cluster's DNS. Call it on masters after `node_ready`, so that the replicas get different nodes."""
    if machine is machine.deployment.leading_master:
        _applied("Its Deployment", [*filter(_runs_dns, read_manifests(render_addons(machine)["dns"]))])


def _runs_dns(manifest: Object) -> bool:
    return (manifest["kind"], manifest["metadata"]["name"]) == ("Deployment", "coredns")


def _report_waiting_taints(machine: Machine) -> None:
    """Names the masters that keep running pods although the cluster gets its first worker."""
    api = machine.deployment.leading_master.installation.api
    if api is None or not all(node.is_master for node in api.nodes):
        return
    for master in machine.deployment.masters:
        if master.taint_waits_for_volumes and api.volumes.get(master.name):
            machine.deployment.report.notify(
                f"{master.name} gets no taint as long as it has local volumes, because their pods can run only there:"
                f" {', '.join(api.volumes[master.name])}. To decide this yourself, set `masters_run_pods`"
            )


def _report_missing_alerts(machine: Machine) -> None:
    masters = machine.deployment.masters
    if machine.settings.alerts and any(master.find_program("kube-controller-manager") for master in masters):
        machine.deployment.report.notify(
            "With another kube-controller-manager, there are no alerts about workloads, Jobs, backups, certificates,"
            " the conditions of nodes, and `kfs cluster watch`"
        )


def render_addons(machine: Machine) -> dict[str, str]:
    """Returns the manifests of each add-on. Those of an add-on that is turned off remove its objects."""
    settings = machine.settings
    image = machine.artifacts.image("addons").reference
    machines = machine.deployment.machines
    has_starter = not any(master.find_program("kube-controller-manager") for master in machine.deployment.masters)
    has_upstream_apiserver = any(master.find_program("kube-apiserver") for master in machine.deployment.masters)
    # A kubelet deletes unused images unless they are pinned. Docker has no pins, and containerd 1.6 shows them only to ours.
    has_other_kubelet = any(other.find_program("kubelet") for other in machines)
    is_pinned = not has_other_kubelet and all(other.settings.runtime != "docker" for other in machines)
    gateway_class = f"{yaml.safe_dump(build_gateway_class())}---\n" if settings.addons.gateway_api else ""
    ingress = _render_workload(machine, "ingress", on_demand=has_starter, has_upstream_apiserver=has_upstream_apiserver)
    texts = {
        "administrators": render("manifests/administrators.yaml.j2"),
        "masters": render("manifests/masters.yaml.j2", nodes=machines),
        "dns": _render_workload(
            machine,
            "dns",
            cluster_domain=settings.cluster_domain,
            corefile=_build_corefile(machine),
            dns_address=machine.data.dns_address,
        ),
        "addon-starter": render("manifests/addon-starter.yaml"),
        "local-path": _render_workload(
            machine,
            "local-path",
            on_demand=has_starter and is_pinned,
            has_other_kubelet=has_other_kubelet,
            can_expand=has_starter and not has_other_kubelet,
        ),
        "shared": _render_workload(machine, "shared", on_demand=has_starter and is_pinned, can_expand=has_starter),
        "load-balancer": render("manifests/load-balancer.yaml.j2", addresses=settings.load_balancer_ranges.split(",")),
        "gateway-api": _dump_definitions(),
        "ingress": gateway_class + ingress,
        "metrics": _render_metrics(machine, has_pod=has_upstream_apiserver),
        "service-sla": render("manifests/service-sla.yaml"),
        "monitoring": _render_monitoring(machine),
        "prometheus-login": _render_monitoring_secrets(machine),
        "agent": render("manifests/agent.yaml.j2", image=image, python=PYTHON),
        "cluster-info": _render_kubeadm(machine, "cluster-info"),
        "kubeadm": _render_kubeadm(machine, "kubeadm"),
        "registry": _render_registry(machine),
        "registry-login": _render_registry_login(machine),
    }
    switches = {name.replace("_", "-"): is_on for name, is_on in settings.addons}
    switches |= {"kubeadm": settings.kubeadm_join, "registry": settings.registry, "registry-login": settings.registry}
    switches["cluster-info"] = settings.kubeadm_join or settings.cni == "none"
    switches["shared"] = machine.deployment.shared_storage is not None
    return {name: text if switches.get(name, True) else build_removal(text) for name, text in texts.items()}


def _build_corefile(machine: Machine) -> str:
    addresses = machine.data.host_addresses
    return build_corefile(machine.settings.cluster_domain) + (
        build_name_block(HOST_NAME, addresses) if addresses else ""
    )


def _find_registry_addresses(machine: Machine) -> tuple[str, str]:
    """Returns the registry's address for the machines, and that for the control host."""
    address = f"{machine.deployment.masters[0].address}:{REGISTRY_PORT}"
    port = machine.data.published_registry_port
    return address, f"localhost:{port}" if port else address


def _render_registry(machine: Machine) -> str:
    address, from_host = _find_registry_addresses(machine)
    return render("manifests/registry.yaml.j2", address=address, from_host=from_host)


def _render_registry_login(machine: Machine) -> str:
    password = machine.pki.login("registry").password if machine.settings.registry else ""
    return _render_login("kube-system", "registry-login", password, {"host": _find_registry_addresses(machine)[1]})


def _render_login(namespace: str, name: str, password: str, more: dict[str, str]) -> str:
    return _render_secret(namespace, name, {"username": USER, "password": password, **more})


def _render_secret(namespace: str, name: str, texts: dict[str, str]) -> str:
    fields = {key: base64.b64encode(text.encode()).decode() for key, text in texts.items()}
    return render("manifests/login.yaml.j2", namespace=namespace, name=name, fields=fields)


def _render_workload(machine: Machine, name: str, **values: object) -> str:
    """On slow machines, a probe and its event in each second would delay the start for which they wait."""
    image = machine.artifacts.image("addons").reference
    period_s = math.ceil(machine.deployment.data.timeout_factor)
    replicas = 1 if len(machine.deployment.machines) == 1 and machine.is_tiny_master else 2
    return render(f"manifests/{name}.yaml.j2", image=image, replicas=replicas, startup_period_s=period_s, **values)


def _render_metrics(machine: Machine, *, has_pod: bool) -> str:
    """Returns the objects of the metrics API. Our apiserver answers it itself; with upstream's, a pod does."""
    api = render("manifests/metrics.yaml.j2", has_pod=has_pod)
    server = _render_workload(machine, "metrics-server")
    return f"{api}---\n{server if has_pod else build_removal(server)}"


@cache
def _dump_definitions() -> str:
    return yaml.dump_all(build_definitions(), Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper), sort_keys=False)


def build_gateway_class() -> Object:
    """Returns the default class. It has the status that the ingress controller would write, because that may not run yet."""
    metadata = {"name": DEFAULT_CLASS, "annotations": {REPLACEABLE: "true"}}
    manifest: Object = {"apiVersion": GATEWAY_CLASSES.api_version, "kind": GATEWAY_CLASSES.kind, "metadata": metadata}
    manifest["spec"] = {"controllerName": CONTROLLER}
    return manifest | {"status": build_class_status(manifest | {"metadata": {"generation": 1}}, "1970-01-01T00:00:00Z")}


def build_removal(text: str) -> str:
    """Returns manifests that remove the objects of an add-on, its pods before their permissions."""
    removals = []
    for manifest in reversed(read_manifests(text)):
        metadata = manifest["metadata"]
        metadata["annotations"] = metadata.get("annotations", {}) | {REMOVED: "true"}
        removals.append({"apiVersion": manifest["apiVersion"], "kind": manifest["kind"], "metadata": metadata})
    return yaml.safe_dump_all(removals)


def _render_kubeadm(machine: Machine, template: str) -> str:
    """Returns objects that a cluster of kubeadm has."""
    address = machine.data.api_address
    settings = machine.settings.dump_settings()
    return render(
        f"manifests/{template}.yaml.j2",
        name=machine.data.cluster_name,
        version=KUBERNETES_VERSION,
        endpoint=f"[{address}]:{API_PORT}" if ":" in address else f"{address}:{API_PORT}",
        authority=base64.b64encode(machine.pki.authority().content.encode()).decode(),
        dns_address=machine.data.dns_address,
        **{name: settings[name] for name in ("cgroup_driver", "cluster_domain", "pod_cidr", "service_cidr", "swap")},
    )


def _render_monitoring(machine: Machine) -> str:
    """Returns the objects of `monitoring` and `alerts`. Without both, the removal of their namespace is enough."""
    settings = machine.settings
    if not settings.has_prometheus:
        return render("manifests/monitoring-removed.yaml")
    parts = (
        render("manifests/monitoring-access.yaml"),
        _render_prometheus(machine) if settings.monitoring else build_removal(_render_prometheus(machine)),
        _render_alerts(machine) if settings.alerts else build_removal(_render_alerts(machine)),
    )
    return "---\n".join(parts)


def _render_scrapes(machine: Machine, *, alerts_cluster: str) -> str:
    values = {"alerts_cluster": alerts_cluster, "has_kube_proxy": machine.settings.kube_proxy}
    return render("prometheus.yml.j2", interval_s=SCRAPE_INTERVAL_S, **values)


def _render_prometheus(machine: Machine) -> str:
    settings = machine.settings
    configuration = _render_scrapes(machine, alerts_cluster="")
    return render(
        "manifests/monitoring.yaml.j2",
        image=machine.artifacts.image("prometheus").reference,
        configuration=configuration,
        configuration_hash=sha256(configuration.encode()).hexdigest()[:16],
        disk_gb=settings.monitoring_disk_gb if settings.monitoring else 1,  # the removal must name the claim
    )


def _render_alerts(machine: Machine) -> str:
    settings = machine.settings
    configuration = _render_scrapes(machine, alerts_cluster=machine.data.cluster_name)
    rules = alerts.render_rules(settings, shares_disk=machine.data.shares_disk)
    return render(
        "manifests/alerts.yaml.j2",
        prometheus_image=machine.artifacts.image("prometheus").reference,
        alertmanager_image=machine.artifacts.image("alertmanager").reference if settings.alerts else "",
        configuration=configuration,
        rules=rules,
        files_hash=machine.pki.hash_secret(repr((configuration, rules, alerts.build_files(settings)))),
        replicas=min(2, len(machine.deployment.machines)),
        cluster_domain=settings.cluster_domain,
    )


def _render_monitoring_secrets(machine: Machine) -> str:
    settings = machine.settings
    if settings.monitoring:
        login = machine.pki.login("monitoring")
        web = yaml.safe_dump({"basic_auth_users": {USER: login.hash_password()}})
        text = _render_login("monitoring", "prometheus-login", login.password, {"web.yml": web})
    else:
        text = build_removal(_render_login("monitoring", "prometheus-login", "", {}))
    if not settings.has_prometheus:
        return text
    receivers = _render_secret("monitoring", "alerts", alerts.build_files(settings))
    return f"{text}---\n{receivers if settings.alerts else build_removal(receivers)}"


def _omit_encrypted(machine: Machine, text: str) -> str:
    """Keeps receivers that the user has encrypted off the master's disk. A rollback then leaves their Secret as it is."""
    receivers = alerts.build_files(machine.settings)
    if not any(decrypted.hide(content) != content for content in receivers.values()):
        return text
    return text.removesuffix(f"---\n{_render_secret('monitoring', 'alerts', receivers)}")


def _is_partial_upgrade(machine: Machine) -> bool:
    """Returns whether the master gets new code or add-ons while machines take no part. They lack the new image.

    The master can have its code from an earlier run with `--limit`. Its manifests then still name the earlier image.
    """
    current = machine.installation.release.current
    deployment = machine.deployment
    if machine.is_new or current is None or len(deployment.active) == len(deployment.machines):
        return False
    search = f"grep -qF {shlex.quote(machine.artifacts.image('addons').reference)} {MANIFESTS}/*.yaml"
    return current.identity != machine.wanted_release.identity or not host.get_fact(CommandSucceeds, check=search)


def _has_lost_outdated_worker(machine: Machine) -> bool:
    """Returns whether a worker has failed in its upgrade, so that it may lack the new image."""
    return not machine.is_new and any(
        not worker.is_new and worker.installation.release.current != worker.wanted_release
        for worker in machine.deployment.lost
    )


@machine_operation()
def _applied(machine: Machine, objects: Sequence[Object]) -> Commands:
    """Creates, updates and deletes the objects that differ (`machine_tool.objects`)."""
    deployment = machine.deployment
    if _has_lost_outdated_worker(machine):
        deployment.report.notify(f"A worker has failed, so {KEPT_VERSION}")
        return
    absent = [
        other.name
        for other in deployment.machines
        if other.remote.presence in (Presence.EXCLUDED, Presence.UNREACHABLE)
    ]
    try:
        if deployment.is_executing or machine.installation.has_control_plane:
            changes = deployment.leading_master.remote.apply_objects(
                objects, absent, is_dry=not deployment.is_executing
            )
        else:
            changes = list_created(objects, absent)
    except StepFailed:
        if deployment.is_executing:
            raise
        machine.announce("apply", "the add-ons", "the apiserver does not respond", place=CLUSTER)
        changes = []
    # A new machine's kubelet may have registered its Node earlier in this run. The plan calls that a creation too.
    api = deployment.leading_master.installation.api
    new_nodes = {other.name for other in deployment.machines} - {node.name for node in api.nodes} if api else ()
    for change in changes:
        action, _, rest = change.partition(" ")
        subject, _, reason = rest.partition(" ")
        is_new_node = subject.removeprefix("Node/") in new_nodes
        machine.announce("create" if is_new_node else action, subject, reason.strip("()"), place=CLUSTER)
        if deployment.is_executing and not is_new_node:
            deployment.note_change()  # the health checks of all machines depend on the add-ons
    if changes:
        yield FunctionCommand(lambda state, host: None, (), {})  # pyinfra counts a command as a change
