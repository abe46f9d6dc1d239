"""Checks all machines before any of them is changed, and lists all problems together.

    lock ─► `observed_cluster`: would the run damage the cluster? ─► each machine's requirements ─► the version of its code

If a machine in the limit is unreachable or has a problem, the deployment changes no machine. A dry run continues
without such a machine, and its plan names the problem. With `skip_unreachable`, a machine that is down is no problem,
if the API can work without it.
"""

from collections.abc import Iterator, Sequence

from k8sfromscratch import __version__
from k8sfromscratch.machine_tool.layout import API_PORT, BACKUP_PORT, ETCD_CLIENT_PORT, ETCD_PEER_PORT, KUBELET_PORT
from k8sfromscratch.provisioning.artifacts.package_changes import describe_downgrades
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, once, run_on_all
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.findings import advise_on_lost, describe_lost_quorum
from k8sfromscratch.provisioning.model.decisions.membership import list_unread_masters
from k8sfromscratch.provisioning.model.decisions.rollout import (
    APISERVER,
    check_downgrade,
    check_masters_first,
    check_version,
)
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster, observe_cluster, refuse
from k8sfromscratch.provisioning.preflight.requirements import (
    UPGRADE_MB,
    Requirements,
    find_unmet_requirements,
    list_warnings,
)
from k8sfromscratch.provisioning.system import FIREWALLD

CONNECT_S = 8
"""The machine's `timeout_factor` multiplies this time. It passes only if a port is blocked."""


@once
def _check_all(deployment: Deployment) -> None:
    hold_lock(deployment, with_survey=True)
    refuse(_check_pin(deployment))
    cluster = observe_cluster(deployment)
    problems = deployment.report.problems

    def check(machine: Machine) -> list[str]:
        found = cluster.get_found(machine.name, machine.address)
        if isinstance(found, str):
            return [Code.UNREACHABLE.mark(found) if machine.is_unreachable else found]
        try:
            return _check_machine(machine)
        except StepFailed as error:
            return [str(error)]

    unreachable = [machine for machine in deployment.machines if machine.is_unreachable]
    down = [master for master in deployment.masters if isinstance(cluster.get_found(master.name, master.address), str)]
    outage = _explain_outage(cluster, [master for master in down if not master.is_active and not master.is_absent])
    if deployment.data.skip_unreachable and not outage and unreachable:
        names = ", ".join(machine.name for machine in unreachable)
        unreachable = []
        deployment.report.notify(f"Skipped: {names}. Run `kfs cluster apply` when these machines are back")
    for machine, found in run_on_all(check, [*deployment.active, *unreachable]).items():
        machine.problems = found
        if found:
            problems[machine.name] = "; ".join(found)
    if (outage or (problems and not deployment.is_dry)) and not deployment.is_before_restore:
        lines = [f"{machine.name}: {problem}" for machine in deployment.machines for problem in machine.problems]
        refuse([*lines, *(outage or _advise(deployment))])
    if not deployment.is_before_restore:
        results = [_check_version(machine) for machine in deployment.active if not machine.problems]
        refuse([problem for problem in results if problem])
    refuse(_check_downgrade(deployment) or _check_masters_first(deployment))


def _explain_outage(cluster: ObservedCluster, down: Sequence[Machine]) -> list[str]:
    """Returns the problem if the masters that are down keep the API from working. The run would only wait for it."""
    masters = cluster.deployment.masters
    holders = sum(bool(machine.data) for machine in cluster.topology.machines)
    unread = list_unread_masters(cluster.topology)
    may_have_quorum = holders > len(unread) or not cluster.topology.is_etcd_unknown
    if cluster.find_apiserver() or not down or (may_have_quorum and len(down) < len(masters)):
        return []
    if len(masters) == 1:
        return [
            Code.NO_APISERVER.mark(
                f"the only master is down: {advise_on_lost(down[0].name, is_master=True, is_only_master=True)}"
            )
        ]
    return [Code.NO_QUORUM.mark(str(describe_lost_quorum([master.name for master in down], len(masters))))]


def _advise(deployment: Deployment) -> Iterator[str]:
    failed = [machine for machine in deployment.machines if machine.problems]
    yield from (
        advise_on_lost(machine.name, is_master=machine.is_master) for machine in failed if machine.is_unreachable
    )
    if any(master not in failed for master in deployment.masters):
        skip = "add --skip-unreachable, or " if all(machine.is_unreachable for machine in failed) else ""
        names = ", ".join(machine.name for machine in failed)
        yield f"to continue without {names}, {skip}exclude {'them' if len(failed) > 1 else 'it'} with --limit"


def _check_pin(deployment: Deployment) -> list[str]:
    pinned = deployment.settings.kfs_version
    problem = Code.VERSION_PINNED.mark(
        f"kfs_version is {pinned}, but this host has {__version__}: install {pinned}, or change the setting"
    )
    return [problem] if pinned and pinned != __version__ else []


def _check_downgrade(deployment: Deployment) -> list[str]:
    """The masters have the cluster's version, also if `--limit` excludes them."""
    usable = [machine for machine in deployment.active if not machine.problems]
    if usable and not deployment.data.allow_downgrade:
        for master in deployment.masters:
            installed = master.installation.release
            current = installed.current if installed.is_in_use else None
            if current and (problem := check_downgrade(master.name, current, usable[0].wanted_release)):
                return [problem]
    return []


def _check_masters_first(deployment: Deployment) -> list[str]:
    releases = {master.name: master.installation.release for master in deployment.masters if not master.is_active}
    skipped = {name: found.current for name, found in releases.items() if found.current and found.is_in_use}
    worker = next((machine for machine in deployment.active if not machine.is_master and not machine.problems), None)
    problem = check_masters_first(worker.name, worker.wanted_release, skipped) if worker and skipped else None
    return [problem] if problem else []


def build_requirements(machine: Machine, *, has_fixed_ranges: bool) -> Requirements:
    settings = machine.settings
    ranges = {"pod_cidr": settings.pod_ranges, "service_cidr": settings.service_ranges}
    # Masters also run a kubelet, so the workers' ports apply to every machine.
    groups = {"workers": True, "masters": machine.is_master, "balanced": machine.uses_balancer}
    groups["backups"] = machine.deployment.backups is not None
    groups["external etcd"] = settings.external_etcd is not None
    return Requirements(
        frozenset(filter(groups.get, groups)),
        (machine.address, *machine.ips),
        ranges,
        machine.sysctls,
        allows_swap=settings.swap == "allow",
        is_compact=settings.control_plane == "compact",
        has_resolv_conf="resolv_conf" in machine.read_user_flags("kubelet_flags"),
        has_users_plugin=machine.facts.deployed and settings.cni != "flannel",
        has_fixed_ranges=has_fixed_ranges,
        has_flannel=settings.cni == "flannel",
        has_kube_proxy=settings.kube_proxy,
        runtime=settings.runtime,
        containerd_program=settings.containerd_program,
        has_registries=bool(settings.registry or settings.registries),
    )


def _check_machine(machine: Machine) -> list[str]:
    clock = machine.deployment.clock
    before_s = clock.now().timestamp()
    facts = machine.facts
    asked_s = machine.surveyed_s if machine.survey else (before_s, clock.now().timestamp())
    wanted = build_requirements(machine, has_fixed_ranges=_has_fixed_ranges(machine.deployment))
    for warning in list_warnings(facts, wanted):
        machine.deployment.report.notify(f"{machine.name}: {warning}")
    problems = find_unmet_requirements(facts, wanted, asked_s)
    # The role `base` opens firewalld.
    return problems if problems or facts.deployed or FIREWALLD in facts.active_units else _check_firewall(machine)


def _has_fixed_ranges(deployment: Deployment) -> bool:
    """Returns whether the cluster exists, on a machine or in the backup of a restore."""
    installations = [machine.installation for machine in deployment.machines]
    return deployment.is_before_restore or any(
        installation.has_etcd_data or installation.has_control_plane or installation.has_joined
        for installation in installations
    )


def _check_firewall(machine: Machine) -> list[str]:
    """Finds the blocked ports of a new machine by connecting to them from another one.

    Nothing listens there yet, so an open port refuses the connection. A blocked one does not respond, or reports that
    the host is unreachable. This also finds firewalls outside of the machine. UDP cannot be tested in this way.
    """
    peer = next((other for other in machine.deployment.active if other is not machine), None)
    if peer is None:
        return []
    ports = [KUBELET_PORT] if peer.is_master else []
    if machine.is_master:
        ports += [API_PORT, *((ETCD_CLIENT_PORT, ETCD_PEER_PORT) if peer.is_master else ())]
    if machine.deployment.backups is not None:
        ports.append(BACKUP_PORT)
    try:
        found = peer.remote.probe_ports([machine.address], ports, CONNECT_S * machine.data.timeout_factor)
    except StepFailed:
        return []  # the peer's own check reports why it runs no commands
    if blocked := [str(port) for _, port, state in found if state == "blocked"]:
        return [
            Code.FIREWALL_BLOCKS.mark(
                f"{peer.name} cannot reach the TCP ports {', '.join(blocked)}: let the firewall accept the cluster's"
                " machines and pods (docs/howto/clusters/hardened_machines.md lists the ports)"
            )
        ]
    return []


def _check_version(machine: Machine) -> str | None:
    installed = machine.installation.release
    if installed.current is None or not installed.is_in_use:
        return None
    if machine.is_master and APISERVER not in installed.units and installed.current != machine.wanted_release:
        return Code.ROLE_CHANGE_IN_UPGRADE.mark(
            f"{machine.name} would become a master during an upgrade: deploy it as a worker first"
        )
    return check_version(machine.name, installed.current, machine.wanted_release) or _check_programs(machine)


def _check_programs(machine: Machine) -> str | None:
    installed = machine.installation.release
    wanted = machine.artifacts.environment
    older = describe_downgrades(installed.packages, (*wanted.system.packages, *wanted.runtime.packages))
    if older and not machine.data.allow_downgrade:
        return Code.DOWNGRADE.mark(
            f"this host would bring older programs to {machine.name} ({', '.join(older)}): run `kfs cluster update`,"
            " write a new bundle if you use one, or add --allow-downgrade"
        )
    is_present = any(
        release.has_dependencies(wanted.dependencies_hash)
        for release in filter(None, (installed.current, installed.next))
    )
    free_mb = machine.facts.disk_mb.get("/opt", UPGRADE_MB)
    if not is_present and free_mb < UPGRADE_MB:
        return Code.DISK_LOW.mark(
            f"{machine.name}: /opt has {free_mb} MB free, and the upgrade needs {UPGRADE_MB} MB: free some space"
        )
    return None


preflight = Procedure("Preflight", check=lambda machine: _check_all(machine.deployment))
"""Locks and checks the machines, and changes nothing. It comes first in a deploy."""
