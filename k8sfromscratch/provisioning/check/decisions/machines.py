"""Finds the failures of machines and of their services, without the API.

    power ─► clock, disk, certificates, requirements ─► services run ─► ports ─► etcd ─► services are healthy

A finding is left out if an earlier one on the same machine can explain it.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from k8sfromscratch.core.lifecycle.renewal import LEFT_AT_RENEWAL
from k8sfromscratch.provisioning.check.decisions.deployments import judge_deployments
from k8sfromscratch.provisioning.check.decisions.objects import judge_backup
from k8sfromscratch.provisioning.check.decisions.resources import judge_name_servers, judge_requirements
from k8sfromscratch.provisioning.check.decisions.store import advise_on_damage, judge_store
from k8sfromscratch.provisioning.model.decisions.containerd_places import BESIDE, USUAL
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding, advise_on_lost, list_broken
from k8sfromscratch.provisioning.model.decisions.observations import Examination, Observed, list_examined
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD
from k8sfromscratch.provisioning.model.decisions.tolerances import FREE_MIN_MB, measure_clock_offset_s

ETCD_PORT = 2379
PORTS = {ETCD_PORT: "etcd", 2380: "etcd", 6443: "kube-apiserver", 10250: "kubelet"}
CONTAINERD_DATABASE = "io.containerd.metadata.v1.bolt/meta.db"
OPEN_PORT = "let the firewalls of both machines, and those between them, accept it"
RUNTIMES = ("containerd", "docker", "cri-dockerd")
API = ("etcd", "kube-apiserver", "apiserver-balancer")
NEEDED_CHECKS = {
    "etcd": (),
    "kube-apiserver": ("etcd",),
    "apiserver-balancer": (),
    "containerd": (),
    "docker": ("containerd",),
    "cri-dockerd": ("containerd", "docker"),
    "kubelet": (*API, *RUNTIMES),
    "flanneld": (*API, *RUNTIMES, "kubelet"),
    "kube-proxy": (*API, "kubelet"),
}
"""A health check → those whose failure explains its own. The others need only the API, and `node` needs all."""


def judge_machines(machines: Sequence[Observed]) -> list[Finding]:
    examined = list_examined(machines)
    findings = [_judge_absence(machine, machines) for machine in machines if not machine.found]
    findings += [finding for machine, found in examined for finding in _judge_system(machine, found)]
    findings += [finding for machine, found in examined for finding in judge_requirements(machine, found)]
    if any(machine.is_master and found.unfinished == "restore" for machine, found in examined):
        interrupted = Finding("etcd", "", "a restore was interrupted", "run `kfs cluster restore` again")
        return [*(finding for finding in findings if finding.topic == "machines"), interrupted]
    impaired = _list_impaired(findings)
    for machine, found in examined:
        findings += _judge_units(machine, found, machines, is_impaired=machine.name in impaired)
    findings += _judge_ports(machines)
    findings += judge_store(machines, list_broken(findings))
    broken = list_broken(findings)
    impaired = _list_impaired(findings)
    has_api = any(machine.is_master and "kube-apiserver" not in found.problems for machine, found in examined)
    for machine, found in examined:
        if not impaired & {"", machine.name} and (has_api or machine.is_master):
            findings += _judge_health(machine.name, found, is_broken=machine.name in broken)
        if found.backup:
            findings += judge_backup(machine.name, found.backup, found.clock_s[0])
    return [*findings, *judge_name_servers(machines), *judge_deployments(machines)]


def _list_impaired(findings: Sequence[Finding]) -> set[str]:
    """Returns the machines with a failure that can keep any service from working."""
    return list_broken(finding for finding in findings if finding.topic != "services")


def _judge_absence(machine: Observed, machines: Sequence[Observed]) -> Finding:
    name = machine.name
    is_only_master = [other for other in machines if other.is_master] == [machine]
    if not machine.is_reached:
        remedy = advise_on_lost(name, is_master=machine.is_master, is_only_master=is_only_master)
        return Finding(
            "machines", name, f"{name} is down or hangs ({machine.problem})", remedy, is_blocking=is_only_master
        )
    if machine.problem:
        return Finding("services", name, f"{name} cannot be examined ({machine.problem})", f"correct that, or {APPLY}")
    return Finding("services", name, f"the cluster's software is not installed on {name}", APPLY)


def _judge_system(machine: Observed, found: Examination) -> Iterator[Finding]:
    name = machine.name
    if offset_s := measure_clock_offset_s(found.clock_s, machine.asked_s):
        cause = f"the clock of {name} differs by {offset_s:+.0f} s from this host's"
        yield Finding("machines", name, cause, f"correct the clock of {name}, preferably with NTP")
    for disk in found.disks:
        if disk.free_bytes < FREE_MIN_MB * 2**20 or not disk.has_inodes:
            left = f"{disk.free_bytes // 2**20} MB free" if disk.has_inodes else "no free inode"
            hint = f". Its largest volume is {disk.largest_volume}" if disk.largest_volume else ""
            cause = f"the disk of {name} is full ({disk.path} has {left})"
            yield Finding("machines", name, cause, f"free some space on {name}{hint}")
    for key in found.wrong_sysctls:
        yield Finding("services", name, f"the sysctl {key} is off on {name}, and pods need it", APPLY)
    yield from judge_certificates(name, found.certificates, machine.asked_s[1])


def judge_certificates(name: str, certificates: Mapping[str, Sequence[float]], now_s: float) -> Iterator[Finding]:
    """`certificates` has the format of `Examination.certificates`, and `name` is their owner."""
    valid = {file: times for file, times in certificates.items() if times}
    if damaged := sorted(certificates.keys() - valid.keys()):
        yield Finding("certificates", name, f"{', '.join(damaged)} on {name} is missing or damaged", APPLY)
    late = {file: end for file, (begin, end) in valid.items() if end - now_s < (end - begin) * LEFT_AT_RENEWAL / 2}
    if late:
        file = min(late, key=late.__getitem__)
        is_expired = late[file] <= now_s
        time = f"{datetime.fromtimestamp(late[file], UTC):%Y-%m-%d %H:%M} UTC"
        cause = f"the certificate {file} of {name} {'has expired' if is_expired else 'expires'} on {time}"
        remedy = "run `kfs cluster rotate`" if file.endswith("ca.crt") else APPLY
        yield Finding("certificates", name, cause, remedy, is_warning=not is_expired)


def _judge_units(
    machine: Observed, found: Examination, machines: Sequence[Observed], *, is_impaired: bool
) -> Iterator[Finding]:
    name = machine.name
    for unit, service in found.services.items():
        if unit == ETCD and not found.has_etcd_data:
            continue  # `store` knows whether the other members can replace them
        is_serving = service.state == "running" and ETCD_PORT in found.listening_ports
        if unit == ETCD and found.is_etcd_damaged and not is_serving:
            if not is_impaired:
                cause = f"etcd's database on {name} is damaged"
                yield Finding("etcd", name, cause, advise_on_damage(name, machines))
        elif service.state == "crashing":
            if not is_impaired:
                cause = f"{unit} on {name} ends again and again ({service.log})"
                yield Finding("services", name, cause, _advise_on_crash(name, unit, found, machines))
        elif service.state != "running":
            cause = f"{unit} on {name} is {service.state}"
            yield Finding("services", name, cause, APPLY, is_isolated=unit.endswith((".timer", ".socket")))
        elif not service.is_enabled:
            yield Finding("services", name, f"{unit} on {name} would not start after a reboot", APPLY, is_warning=True)


def _advise_on_crash(name: str, unit: str, found: Examination, machines: Sequence[Observed]) -> str:
    if found.changed_files or found.unfinished or "/etc/kubernetes" in found.services[unit].log:
        return APPLY
    remedy = f"correct the cause that `journalctl --unit {unit}` shows on {name}"
    return f"{remedy}. If its data are damaged, {advise_on_damage(name, machines)}" if unit == ETCD else remedy


def _judge_ports(machines: Sequence[Observed]) -> Iterator[Finding]:
    """A firewall can also reject a connection in the way of a port on which nothing listens."""
    targets = {machine.address: (machine.name, found) for machine, found in list_examined(machines)}
    for source, found in list_examined(machines):
        for address, port, state in found.closed_ports:
            name, other = targets.get(address, ("", None))
            if other and (state == "blocked" or (port in other.listening_ports and PORTS[port] not in other.problems)):
                victim = source.name if PORTS[port] == "kube-apiserver" else name
                cause = f"{victim}: TCP {port} from {source.name} to {name} is blocked"
                yield Finding("ports", victim, cause, OPEN_PORT)


def _judge_health(name: str, found: Examination, *, is_broken: bool) -> Iterator[Finding]:
    """`is_broken` is true if the machine has another failure."""
    reported = {unit for unit, service in found.services.items() if service.state != "running"}
    for check, (unit, error) in found.problems.items():
        needed = found.problems.keys() - {check} if check == "node" else NEEDED_CHECKS.get(check, API)
        if unit in reported or found.problems.keys() & needed or (check == "node" and is_broken):
            continue
        reported.add(unit)
        subject = f"the node {name} is not ready" if check == "node" else f"{check} on {name} runs, but is not healthy"
        remedy = f"run `systemctl restart {unit}` on {name}"
        if found.changed_files or found.unfinished:
            remedy = APPLY
        elif check == "containerd" and "invalid database" in error:
            root = (BESIDE if unit == BESIDE.unit else USUAL).root
            remedy = f"delete {root}/{CONTAINERD_DATABASE} on {name}, reboot it, and {APPLY}"
        yield Finding("services", name, f"{subject} ({error})", remedy, service=unit)
