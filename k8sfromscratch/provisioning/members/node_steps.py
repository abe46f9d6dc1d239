"""Does the steps of `model.decisions.departures` on the machines. All functions raise StepFailed."""

import hashlib
from collections.abc import Collection, Sequence
from dataclasses import replace

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch.components.apiserver.decisions.authn.revocation import is_covered
from k8sfromscratch.provisioning.cluster.deployment import Deployment
from k8sfromscratch.provisioning.cluster.key_directory import retire_certificate
from k8sfromscratch.provisioning.cluster.known_machines import write_known_machines
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.disruption.disruption import Disruption, uncordon_all
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.keys.key_copies import (
    record_departure,
    record_machines,
    record_revocations,
    update_copies,
)
from k8sfromscratch.provisioning.members.etcd_steps import ROTATE, converge, report_step
from k8sfromscratch.provisioning.members.reset import reset_machine
from k8sfromscratch.provisioning.members.stored_copies import hand_over_copies
from k8sfromscratch.provisioning.model.decisions.topology import Action, Role, Step
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster, read_known

CONTROL_PLANE = ("api-address", "kube-controller-manager", "kube-scheduler", "kube-apiserver")
"""In the order in which they stop."""
CERTIFICATES = ("kubelet-{}.crt", "kubelet-server-{}.crt", "apiserver-{}.crt", "etcd/server-{}.crt", "etcd/peer-{}.crt")


def perform(cluster: ObservedCluster, steps: Sequence[Step]) -> None:
    _keep_backups(cluster, steps)
    if leaving := {step.name for step in steps if step.action in (Action.REVOKE, Action.DEMOTE, Action.CLEAN)}:
        gone = [machine for machine in cluster.topology.machines if machine.name in leaving]
        record_departure(
            cluster.deployment, is_master=any(machine.was_master or machine.has_control_plane for machine in gone)
        )
    for step in steps:
        if step.action in (Action.LEAD, Action.REMOVE_MEMBER):
            _require_removal(converge(cluster, with_removals=True), step)
        elif step.action is Action.DRAIN:
            _drain(cluster, step.name, steps)
        else:
            _perform(cluster, step)
            report_step(cluster.deployment, step)


def _keep_backups(cluster: ObservedCluster, steps: Sequence[Step]) -> None:
    """A machine whose node is gone has done this in an interrupted run, and may have no agent any more."""
    cleaned = {(step.name, step.address) for step in steps if step.action is Action.CLEAN}
    nodes = {node.name for node in cluster.topology.nodes}
    for machine in cluster.topology.select(Role.FORMER):
        if (machine.name, machine.address) in cleaned and machine.is_read and machine.name in nodes:
            hand_over_copies(cluster, _get_api(cluster), machine.name, machine.address)


def _require_removal(cluster: ObservedCluster, step: Step) -> None:
    """A member stays if its machine was not read. The next steps would delete the data of a voter."""
    etcd = cluster.topology.etcd
    if step.action is Action.REMOVE_MEMBER and (
        etcd is None or any(member.id == step.member_id for member in etcd.members)
    ):
        raise StepFailed(
            f"{step.name} is still a member of etcd: check `ssh` to it, and run the command again",
            code=Code.MEMBER_CHANGE_FAILED,
        )


def _get_api(cluster: ObservedCluster) -> MasterRemote:
    if (master := cluster.find_apiserver()) is None:
        raise StepFailed(
            "no apiserver responds: read `journalctl --unit kube-apiserver` on the masters", code=Code.NO_APISERVER
        )
    return master


def _drain(cluster: ObservedCluster, name: str, steps: Sequence[Step]) -> None:
    """No pod moves to another node of the plan. A node leaves only if its workloads have returned elsewhere.

    The pods of a node that gets a new name or machine may fit only there, so only the end of the run waits for them.
    """
    api = _get_api(cluster)
    drained = [step.name for step in steps if step.action is Action.DRAIN]
    disruption = Disruption(cluster.deployment, api, name)
    lost_claims = [step.claim for step in steps if step.action is Action.DISCARD_VOLUME]
    if bare := api.list_unmanaged_pods(name):
        cluster.deployment.report.notify(f"The pods {', '.join(bare)} have no controller, and end with {name}")
    try:
        disruption.evict(closed=drained, lost_claims=lost_claims)
        if any(step.action is Action.CLEAN for step in steps):
            disruption.wait_before_removal()
    except StepFailed as error:
        cordoned = uncordon_all(api, drained)
        state = f"Still cordoned: {', '.join(cordoned)}" if cordoned else "They accept pods again"
        raise StepFailed(f"{error}\nThese nodes stay in the cluster: {', '.join(drained)}. {state}") from error


def _perform(cluster: ObservedCluster, step: Step) -> None:
    deployment = cluster.deployment
    key = (step.name, step.address)
    match step.action:
        case Action.UNCORDON:
            _get_api(cluster).uncordon(step.name)
        case Action.STOP_NODE:
            cluster.remotes[key].stop_services(("kubelet", "flanneld"))
            cluster.remotes[key].forget_kubelet_certificates()
        case Action.STOP_CONTROL_PLANE:
            cluster.remotes[key].stop_services(CONTROL_PLANE)
        case Action.REVOKE:
            entry = _get_api(cluster).revoke_node(step.name, deployment.clock.now().timestamp())
            record_revocations(deployment, {step.name: entry})
        case Action.DELETE_NODE:
            _get_api(cluster).delete_node(step.name)
        case Action.DISCARD_VOLUME:
            text = f"The {step.subject} has left with {step.name}. Its pods cannot start until they get a new claim"
            deployment.report.notify(text)
        case Action.DEMOTE:
            _get_api(cluster).demote_node(step.name)
            cluster.remotes[key].remove_control_plane(("kfs-backup", "docker-registry", "etcd", *CONTROL_PLANE))
            record_demotions(deployment, {step.name})
            deployment.report.notify(ROTATE)
        case Action.CLEAN:
            _clean(cluster, step)
        case Action.FORGET:
            _forget(deployment, step)


def record_demotions(deployment: Deployment, names: Collection[str]) -> None:
    """Records that these machines are no masters any more, so that their answers about the cluster no longer count."""
    known = [
        replace(machine, was_master=False) if machine.name in names else machine for machine in read_known(deployment)
    ]
    record_machines(deployment, write_known_machines(deployment.data, known))


def _clean(cluster: ObservedCluster, step: Step) -> None:
    deployment = cluster.deployment
    key = (step.name, step.address)
    machine = next(
        machine for machine in cluster.topology.select(Role.FORMER) if (machine.name, machine.address) == key
    )
    if deployment.data.deletes_machines:
        pass  # the lab deletes it with its disk after this deployment
    elif machine.is_read:
        reset_machine(deployment, step.name, cluster.remotes[key], keeps_volumes=True)
    else:
        deployment.report.notify(
            f"{step.name} ({step.address}) is no longer in the cluster, but was not cleaned: {cluster.get_found(*key)}."
            " If it still exists, reinstall it. Until `kfs cluster rotate`, kube-proxy's certificate on its disk can read"
            " nodes, pods and Services"
        )
    if machine.was_master or machine.has_control_plane:
        deployment.report.notify(ROTATE)


def list_unused_certificates(deployment: Deployment, name: str) -> list[str]:
    """Returns the paths in the pki directory that the certificates of a former machine may have."""
    if any(machine.name == name for machine in deployment.machines):
        return []
    files = (pattern.format(name) for pattern in CERTIFICATES)
    return [file for file in files if file not in ("apiserver-etcd-client.crt", "apiserver-kubelet-client.crt")]


def _forget(deployment: Deployment, step: Step) -> None:
    """Also retires the certificates of the name, so that a later machine gets other keys, which are not revoked."""
    if certificates := list_unused_certificates(deployment, step.name):
        for file in certificates:
            retire_certificate(deployment.data.pki_directory, file)
        update_copies(deployment, {})
    remaining = [
        machine for machine in read_known(deployment) if (machine.name, machine.address) != (step.name, step.address)
    ]
    record_machines(deployment, write_known_machines(deployment.data, remaining))


def list_locked_out(cluster: ObservedCluster) -> dict[str, str]:
    """Returns the fingerprints of the certificates that this run installs and the apiservers reject, by node."""
    found = {}
    for machine in cluster.topology.listed:
        file = cluster.deployment.key_store.place / f"kubelet-{machine.name}.crt"
        if machine.is_usable and (entry := cluster.revoked.get(machine.name)) and file.exists():
            certificate = x509.load_pem_x509_certificate(file.read_bytes())
            fingerprint = hashlib.sha256(certificate.public_bytes(Encoding.DER)).hexdigest()
            if is_covered(entry, certificate.not_valid_before_utc, fingerprint):
                found[machine.name] = fingerprint
    return found


def admit(cluster: ObservedCluster) -> None:
    """Lets the apiservers accept the present certificates of machines whose names were revoked."""
    for name, fingerprint in list_locked_out(cluster).items():
        if entry := _get_api(cluster).admit_node(name, fingerprint):
            record_revocations(cluster.deployment, {name: entry})
