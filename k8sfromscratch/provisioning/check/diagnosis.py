"""Reads a cluster for `provisioning.check.decisions`. `kfs cluster check` shows the result, and so does a deployment whose wait fails.

all machines, by SSH ─► the objects of a master's API ─► a pod on each node without a known failure
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, NoReturn

from k8sfromscratch.api import on_demand
from k8sfromscratch.api.objects import annotations_of, key_of
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.machine_tool.layout import API_PORT, ETCD_CLIENT_PORT, ETCD_PEER_PORT, KUBELET_PORT
from k8sfromscratch.machine_tool.objects import ANNOTATION, LAST_APPLIED
from k8sfromscratch.machine_tool.probe import TIMED_OUT
from k8sfromscratch.provisioning.check.decisions.findings import APPLY, TOPICS, Diagnosis, Finding, Topic, list_broken
from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.check.decisions.objects import describe_missing_volume, judge_objects
from k8sfromscratch.provisioning.check.decisions.observations import Observed, list_examined
from k8sfromscratch.provisioning.check.decisions.pod_tests import judge_pod_test, list_unjudged_topics
from k8sfromscratch.provisioning.check.decisions.store import judge_writers
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, run_on_all
from k8sfromscratch.provisioning.cluster.health_checks import list_checks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.rollout.decisions.addon_pods import AddonPods
from k8sfromscratch.provisioning.volumes.decisions.local_volumes import LocalVolume, list_claimed_volumes

NAMESPACES = ("kube-system", "monitoring")
"""Those of the add-ons."""
WITH_API = TOPICS[TOPICS.index("nodes") :]
WITH_PODS = TOPICS[TOPICS.index("pods") :]
CONTROLLERS = ("kube-controller-manager", "kube-scheduler")
FIRST_WAIT_S = 20
"""After this time, a deployment checks whether further waiting can help."""
CRASHES_MAX = 3
"""A service that has ended this often is broken. Waiting for its time limit would only prolong an outage."""


def diagnose(deployment: Deployment, *, with_pods: bool) -> Diagnosis:
    machines = observe_machines(deployment)
    findings = judge_machines(list(machines.values()))
    skipped: dict[Topic, str] = {}
    if deployment.settings.external_etcd:
        skipped["etcd"] = "it is your own"
    if not deployment.settings.backups:
        skipped["backups"] = "the file has no setting `backups`"
    masters = [master for master in deployment.masters if _serves(machines[master], "kube-apiserver")]
    if not masters or "" in list_broken(findings):
        return Diagnosis(tuple(findings), skipped | dict.fromkeys(WITH_API, "the API does not work"))
    master = min(masters, key=lambda master: any(finding.machine == master.name for finding in findings))
    try:
        objects = master.remote.read_cluster_objects(NAMESPACES)
        names = [machine.name for machine, _ in list_examined(list(machines.values()))]
        addons = build_addon_pods(objects, names)
        findings += judge_objects(objects, addons, list_broken(findings))
        findings += judge_writers(objects["heavy_writers"], deployment.clock.now().timestamp())
        broken = list_broken(findings)
        nodes = [name for name in names if name not in broken]
        has_controllers = all(any(_serves(seen, name) for seen in machines.values()) for name in CONTROLLERS)
        if with_pods and nodes and has_controllers and "" not in broken:
            unused = _list_untested_addons(deployment, addons, has_failures=bool(broken))
            tested = [topic.lower() for topic in WITH_PODS[WITH_PODS.index("DNS") :] if topic not in unused]
            result = master.remote.test_pods(nodes, tested)
            has_flannel = master.settings.cni == "flannel"
            findings += judge_pod_test(result, _name_traffic(master), objects["edited"], has_flannel=has_flannel)
            skipped |= dict.fromkeys(list_unjudged_topics(result, findings), "repair the failures first") | unused
        else:
            skipped |= dict.fromkeys(WITH_PODS, "repair the failures first")
        if with_pods:
            examined = [machine for machine in machines if machine.name in names]
            findings += map(describe_missing_volume, _list_missing_volumes(master, examined))
    except StepFailed as error:
        findings.append(Finding("nodes", master.name, f"the API cannot be used ({error})", APPLY))
        skipped |= dict.fromkeys(WITH_API, "the API does not work")
    return Diagnosis(tuple(findings), skipped)


def _list_missing_volumes(master: Master, machines: Sequence[Machine]) -> list[LocalVolume]:
    """Returns the bound volumes of these machines that have no directory."""

    def list_bound() -> list[LocalVolume]:
        objects = master.remote.list_volume_objects()
        moving = {key_of(volume) for volume in objects["moving"]}
        return [volume for volume in list_claimed_volumes(objects["persistentvolumes"]) if volume.name not in moving]

    def list_missing(machine: Machine) -> list[LocalVolume]:
        own = [volume for volume in bound if volume.node == machine.name]
        present = machine.remote.list_volumes([volume.name for volume in own]) if own else set()
        return [volume for volume in own if volume.name not in present]

    bound = list_bound()
    missing = [volume for volumes in run_on_all(list_missing, machines).values() for volume in volumes]
    still_bound = list_bound() if missing else []  # a user may have deleted a claim meanwhile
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
        found = machine.remote.examine(checks, _list_ports(machine), machine.sysctls)
    except Unreachable as error:
        return Observed(*listed, None, error.reason, is_reached=False, quota_bytes=quota_bytes)
    except StepFailed as error:
        return Observed(*listed, None, str(error).rpartition("\n")[2], quota_bytes=quota_bytes)
    return Observed(*listed, found, asked_s=(before_s, clock.now().timestamp()), quota_bytes=quota_bytes)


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


def _list_untested_addons(deployment: Deployment, addons: AddonPods, *, has_failures: bool) -> dict[Topic, str]:
    """A test would start an add-on that waits for its first use, and it would keep running."""
    workloads = {key_of(workload): workload for workload in addons.workloads}
    switches = deployment.settings.addons
    started: dict[Topic, str] = {"volumes": "local-path-provisioner", "ingress": "ingress-nginx-controller"}
    reasons: dict[Topic, str] = {
        "DNS": "" if switches.dns else "it is off",
        "metrics": "" if switches.metrics else "it is off",
    }
    for topic, name in started.items():
        workload = workloads.get(f"kube-system/{name}")
        if on_demand.is_waiting(workload):
            reasons[topic] = "it starts with its first use"
        elif workload is None or workload["spec"].get("replicas") == 0:
            reasons[topic] = "it is off"
        else:
            reasons[topic] = ""
    return {topic: reason or "repair the failures first" for topic, reason in reasons.items() if reason or has_failures}


def _name_traffic(master: Machine) -> str:
    settings = master.settings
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
