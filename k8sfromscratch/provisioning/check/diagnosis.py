"""Reads a cluster for `provisioning.check.decisions`. `kfs cluster check` shows the result, and so does a deployment whose wait fails.

all machines, by SSH ─► the objects of a master's API ─► pods on the nodes without a known failure ─► clues for the failures
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, NoReturn

from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.machine_tool.layout import API_PORT, ETCD_CLIENT_PORT, ETCD_PEER_PORT, KUBELET_PORT
from k8sfromscratch.machine_tool.objects import ANNOTATION, LAST_APPLIED
from k8sfromscratch.machine_tool.probe import TIMED_OUT
from k8sfromscratch.provisioning.check.alert_delivery import list_channels, send_test_alert
from k8sfromscratch.provisioning.check.decisions.addons import judge_addons, judge_edits
from k8sfromscratch.provisioning.check.decisions.applications import judge_applications, judge_workloads
from k8sfromscratch.provisioning.check.decisions.clues import add_clues, needs_clues
from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.check.decisions.network_plugin import judge_plugin
from k8sfromscratch.provisioning.check.decisions.objects import describe_missing_volume, judge_disrupted, judge_objects
from k8sfromscratch.provisioning.check.decisions.pod_network import Network
from k8sfromscratch.provisioning.check.decisions.pod_test_plan import list_skipped_addons, plan_pod_test
from k8sfromscratch.provisioning.check.decisions.pod_tests import Setting, judge_pod_test, list_unjudged_topics
from k8sfromscratch.provisioning.check.decisions.store import judge_writers
from k8sfromscratch.provisioning.check.decisions.volume_copies import Objects, describe_copies, judge_copies, judge_size
from k8sfromscratch.provisioning.check.shared_storage import examine_shared_storage
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, run_on_all
from k8sfromscratch.provisioning.cluster.health_checks import list_checks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.model.decisions.addon_pods import AddonPods
from k8sfromscratch.provisioning.model.decisions.findings import (
    APPLY,
    REPAIR_FIRST,
    TOPICS,
    Diagnosis,
    Finding,
    Topic,
    list_broken,
)
from k8sfromscratch.provisioning.model.decisions.local_volumes import LocalVolume, list_claimed_volumes
from k8sfromscratch.provisioning.model.decisions.observations import ApplicationObjects, Clues, Observed
from k8sfromscratch.provisioning.network_plugins import find_plugin
from k8sfromscratch.provisioning.preflight.checks import build_requirements
from k8sfromscratch.provisioning.preflight.requirements import review_node

NAMESPACES = ("kube-system", "monitoring")
"""Those of the add-ons."""
WITH_API = TOPICS[TOPICS.index("nodes") :]
WITH_PODS = TOPICS[TOPICS.index("pods") :]
FIRST_WAIT_S = 20
"""After this time, a deployment checks whether further waiting can help."""
CRASHES_MAX = 3
"""A service that has ended this often is broken. Waiting for its time limit would only prolong an outage."""


def diagnose(deployment: Deployment, *, with_pods: bool, with_alert: bool = False) -> Diagnosis:
    return _Inquiry(deployment).run(with_pods=with_pods, with_alert=with_alert)


class _Inquiry:
    """One diagnosis. Each step adds its findings, and the topics that it cannot test."""

    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment
        self._machines: Mapping[Machine, Observed] = {}
        self._findings: list[Finding] = []
        self._skipped: dict[Topic, str] = {}
        self._notes: dict[Topic, str] = {}
        self._clues: Mapping[str, Clues] = {}

    def run(self, *, with_pods: bool, with_alert: bool) -> Diagnosis:
        self._machines = observe_machines(self._deployment)
        observed = list(self._machines.values())
        self._findings += judge_machines(observed)
        if self._deployment.settings.external_etcd:
            self._skipped["etcd"] = "it is your own"
        if not self._deployment.backups:
            self._skipped["backups"] = "the cluster has none; `backups: true` turns them on"
        masters = [master for master in self._deployment.masters if _serves(self._machines[master], "kube-apiserver")]
        if not masters or "" in list_broken(self._findings):
            self._skipped |= dict.fromkeys(WITH_API, "the API does not work")
        else:
            master = min(masters, key=lambda master: any(finding.machine == master.name for finding in self._findings))
            try:
                self._examine_cluster(master, with_pods=with_pods)
                self._test_alerts(master, is_wanted=with_alert)
            except StepFailed as error:
                self._findings.append(Finding("nodes", master.name, f"the API cannot be used ({error})", APPLY))
                self._skipped |= dict.fromkeys(WITH_API, "the API does not work")
        self._read_clues(self._findings)
        return Diagnosis(tuple(add_clues(self._findings, observed, self._clues)), self._skipped, self._notes)

    def _examine_cluster(self, master: Master, *, with_pods: bool) -> None:
        objects = master.remote.read_cluster_objects(NAMESPACES)
        applications = ApplicationObjects(**objects["applications"])
        examined = [machine for machine, seen in self._machines.items() if seen.found]
        addons = build_addon_pods(objects, [machine.name for machine in examined])
        now_s = self._deployment.clock.now().timestamp()
        findings = self._findings
        if master.settings.cni == "none":
            findings += judge_plugin(objects, list_broken(findings))
        findings += judge_objects(objects, addons, list_broken(findings))
        findings += judge_writers(objects["heavy_writers"], now_s)
        findings += judge_applications(applications)
        if with_pods:
            self._test_pods(master, objects, applications, addons)
            self._examine_volumes(master, examined, now_s)
        else:
            self._skipped |= dict.fromkeys(WITH_PODS, REPAIR_FIRST)
        findings += judge_addons(objects, addons, applications.warnings, list_broken(findings))
        findings += judge_edits(objects, findings)
        if with_pods and objects["has_disrupted_workloads"]:
            findings += judge_disrupted(master.remote.read_workloads([]))
        if all(finding.is_warning for finding in findings):
            findings += judge_workloads(applications, now_s)
            self._notes["workloads"] = "only those that do not start"
        else:
            self._skipped["workloads"] = REPAIR_FIRST

    def _test_alerts(self, master: Master, *, is_wanted: bool) -> None:
        alerts = master.settings.alerts
        if alerts is None:
            self._skipped["alerts"] = "the cluster has none; the setting `alerts` turns them on"
        elif not is_wanted:
            self._skipped["alerts"] = "--test-alert sends one"
        else:
            self._findings += send_test_alert(master, alerts)
            self._notes["alerts"] = f"test alert to {', '.join(list_channels(alerts))}"

    def _examine_volumes(self, master: Master, machines: Sequence[Machine], now_s: float) -> None:
        objects = master.remote.list_volume_objects()
        self._findings += map(describe_missing_volume, _list_missing_volumes(master, machines, objects))
        found = run_on_all(lambda machine: [*_judge_sizes(machine, objects["persistentvolumes"])], machines)
        self._findings += [finding for findings in found.values() for finding in findings]
        if source := self._deployment.shared_storage:
            self._findings += examine_shared_storage(source, machines, objects["persistentvolumes"])
        if self._deployment.backups:
            names = [machine.name for machine in self._deployment.machines]
            self._findings += judge_copies(objects, names, master.name, now_s)
            if note := describe_copies(objects, now_s):
                self._notes["backups"] = note

    def _test_pods(
        self, master: Master, objects: Mapping[str, Any], applications: ApplicationObjects, addons: AddonPods
    ) -> None:
        settings = self._deployment.settings
        names = {*addons.deployed} - list_broken(self._findings)
        nodes = [node for node in objects["nodes"] if key_of(node) in names]
        has_image = not any(reference.startswith("configmap/kfs-agent") for reference in objects["missing"])
        if not nodes or not has_image or not self._is_served("kube-controller-manager"):
            self._skipped |= dict.fromkeys(WITH_PODS, REPAIR_FIRST)
            return
        switches: dict[Topic, bool] = {"DNS": settings.addons.dns, "metrics": settings.addons.metrics}
        unused = list_skipped_addons(objects, applications, addons, names, switches)
        has_scheduler = self._is_served("kube-scheduler")
        if not has_scheduler:
            unused.setdefault("volumes", REPAIR_FIRST)
        observed = list(self._machines.values())
        plan = plan_pod_test(observed, nodes, unused, settings.cluster_domain, has_scheduler=has_scheduler)
        result = master.remote.test_pods(plan)
        setting = Setting(
            Network(_name_traffic(master, objects), master.settings.cni == "flannel", settings.kube_proxy),
            dns_address=master.data.dns_address,
            edited=objects["edited"],
            applications=applications,
            leases=objects["leases"],
        )
        self._read_clues([*self._findings, *judge_pod_test(result, setting)])
        suspects = [name for name, clues in self._clues.items() if clues.dropping_rules or clues.devices]
        findings = judge_pod_test(result, replace(setting, suspects=suspects))
        self._findings += findings
        self._skipped |= dict.fromkeys(list_unjudged_topics(result, findings), REPAIR_FIRST) | unused
        if not plan.has_open_node:
            self._notes["pods"] = "without a Deployment, because its pod would get no node"

    def _is_served(self, service: str) -> bool:
        return any(_serves(seen, service) for seen in self._machines.values())

    def _read_clues(self, findings: Sequence[Finding]) -> None:
        """Reads the machines once, and only if a failure needs it."""
        if self._clues or not any(map(needs_clues, findings)):
            return
        units = sorted({finding.service for finding in findings if finding.service})

        def read(machine: Machine) -> Clues:
            with suppress(StepFailed):
                return machine.remote.read_clues(units)
            return Clues()

        examined = [machine for machine, seen in self._machines.items() if seen.found]
        self._clues = {machine.name: clues for machine, clues in run_on_all(read, examined).items()}


def _judge_sizes(machine: Machine, volumes: Sequence[Object]) -> Iterator[Finding]:
    own = {volume.name: volume for volume in list_claimed_volumes(volumes) if volume.node == machine.name}
    plain = sorted(machine.remote.list_plain_volumes([*own])) if own else []
    for name, used_bytes in machine.remote.measure_volumes(plain).sizes_bytes.items() if plain else ():
        yield from judge_size(own[name], used_bytes)


def _list_missing_volumes(master: Master, machines: Sequence[Machine], objects: Objects) -> list[LocalVolume]:
    """Returns the bound volumes of these machines that have no directory."""

    def list_bound(objects: Objects) -> list[LocalVolume]:
        moving = {key_of(volume) for volume in objects["moving"]}
        return [volume for volume in list_claimed_volumes(objects["persistentvolumes"]) if volume.name not in moving]

    def list_missing(machine: Machine) -> list[LocalVolume]:
        own = [volume for volume in bound if volume.node == machine.name]
        present = machine.remote.list_volumes([volume.name for volume in own]) if own else set()
        return [volume for volume in own if volume.name not in present]

    bound = list_bound(objects)
    missing = [volume for volumes in run_on_all(list_missing, machines).values() for volume in volumes]
    # A user may have deleted a claim meanwhile.
    still_bound = list_bound(master.remote.list_volume_objects()) if missing else []
    return [volume for volume in missing if volume in still_bound]


def _serves(seen: Observed, service: str) -> bool:
    return seen.is_master and seen.found is not None and not {service, "kube-apiserver"} & seen.found.problems.keys()


def observe_machines(deployment: Deployment) -> Mapping[Machine, Observed]:
    return run_on_all(_observe, deployment.machines)


def _observe(machine: Machine) -> Observed:
    """The check `dns` needs the whole cluster, so its failure shows no cause."""
    clock = machine.deployment.clock
    quota_bytes = machine.etcd_quota_bytes if machine.is_master and not machine.settings.external_etcd else 0
    listed = (machine.name, machine.address, machine.is_master)
    before_s = clock.now().timestamp()
    try:
        machine.remote.require_response()
        checks = {name: (check.unit, check.words) for name, check in list_checks(machine).items() if name != "dns"}
        ports = _list_ports(machine)
        found = machine.remote.examine(checks, ports, machine.sysctls)
        review = review_node(machine.facts, build_requirements(machine, has_fixed_ranges=True))
    except Unreachable as error:
        return Observed(*listed, None, error.reason, is_reached=False, quota_bytes=quota_bytes)
    except StepFailed as error:
        return Observed(*listed, None, str(error).rpartition("\n")[2], quota_bytes=quota_bytes)
    if found:  # a machine cannot blame another one for a port that was not in the question
        found = replace(found, closed_ports=[closed for closed in found.closed_ports if closed[:2] in ports])
    asked_s = before_s, clock.now().timestamp()
    return Observed(*listed, found, asked_s=asked_s, quota_bytes=quota_bytes, review=review)


def _list_ports(machine: Machine) -> list[tuple[str, int]]:
    ports = []
    for other in machine.deployment.machines:
        wanted = {KUBELET_PORT: machine.is_master, API_PORT: other.is_master and not machine.is_master}
        if machine.is_master and other.is_master and not machine.settings.external_etcd:
            wanted |= {ETCD_CLIENT_PORT: True, ETCD_PEER_PORT: True}
        if other is not machine and not other.is_unreachable:
            wanted[KUBELET_PORT] &= ":" not in other.ips[0]  # with only IPv6, it does not listen on `address`
            ports += [(other.address, port) for port in wanted if wanted[port]]
    return ports


def build_addon_pods(found: Mapping[str, Any], deployed: Collection[str]) -> AddonPods:
    """Leaves out the workloads that a user has created, or has replaced with kubectl."""
    workloads = [
        workload | {"kind": kind}
        for kind in ("Deployment", "DaemonSet")
        for workload in found[f"{kind.lower()}s"]
        if annotations_of(workload).keys() & {ANNOTATION, LAST_APPLIED} == {ANNOTATION}
    ]
    return AddonPods(workloads, found["pods"], found["persistentvolumeclaims"], found["nodes"], deployed)


def _name_traffic(master: Machine, objects: Mapping[str, Any]) -> str:
    settings = master.settings
    if settings.cni == "none" and (
        plugin := find_plugin([found["metadata"]["name"] for found in objects["daemonsets"]])
    ):
        return plugin.traffic
    if settings.cni != "flannel" or settings.backend == "host-gw" or settings.direct_routing:
        return "the pods' traffic"
    name = f"{settings.backend}_port"
    return f"UDP {master.read_flag('flannel_flags', name) or getattr(FlannelFlags, name)}"


def list_causes(deployment: Deployment, *, with_pods: bool) -> list[Finding]:
    """Returns the failures that can explain a failed wait of this deployment. Machines that wait together share them."""
    key = (diagnose, with_pods, deployment.clock.monotonic() // FIRST_WAIT_S)
    found = deployment.remember(key, lambda: diagnose(deployment, with_pods=with_pods))
    # This deployment is still installing the services and add-ons, so `apply` is no remedy for them.
    return [
        finding
        for finding in found.failures
        if finding.topic not in ("backups", "deployments")
        and (finding.remedy != APPLY or finding.topic in ("etcd", "certificates"))
    ]


def wait_or_explain(machine: Machine, checks: Sequence[Check]) -> None:
    """Waits until the checks succeed. Raises StepFailed with the causes, and with the unit's log if that shows one."""
    deployment = machine.deployment
    is_new = all(other.is_new for other in deployment.active)
    attempts = 1 if is_new else 2
    for attempt in range(1, attempts + 1):
        is_last = attempt == attempts
        try:
            limited = checks if is_last else [check._replace(timeout_s=FIRST_WAIT_S) for check in checks]
            return machine.remote.wait_until_healthy(limited, crashes_max=0 if is_new else CRASHES_MAX)
        except Unreachable:
            raise
        except StepFailed as error:
            if TIMED_OUT not in str(error).partition("\n")[0]:
                raise StepFailed(str(error), code=Code.SERVICE_UNHEALTHY) from error
            causes = list_causes(deployment, with_pods=is_last and list_checks(machine).get("dns") in checks)
            if is_last or any(cause.is_blocking for cause in causes):
                has_log = not causes or any(
                    (cause.topic, cause.machine) == ("services", machine.name) for cause in causes
                )
                problem = str(error) if has_log else str(error).partition("; end of its log:")[0]
                fail_with(Code.SERVICE_UNHEALTHY.mark(problem), causes)


def fail_with(problem: str, causes: Sequence[Finding]) -> NoReturn:
    raise StepFailed("\n".join((problem, *(f"Cause: {cause}" for cause in causes))))
