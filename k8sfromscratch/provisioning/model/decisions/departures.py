"""Plans all changes of a cluster's machines: those of etcd's members (`membership`), and the nodes that must go.

    leaves the file           DRAIN ─► STOP_CONTROL_PLANE ─► its member leaves ─► REVOKE ─► DELETE_NODE ─► CLEAN ─► FORGET
    master becomes a worker            STOP_CONTROL_PLANE ─► its member leaves ─► DEMOTE
    other name                DRAIN ─► STOP_NODE ─► REVOKE ─► DELETE_NODE, and the kubelet registers the new name
    other address             no step: the kubelet reports it
    other machine, same name  REVOKE, and the new kubelet continues the node with a new key. So does a reinstalled worker.

A node with local volumes goes only if they have moved (`local_volumes`), or if the user has agreed to lose them.

A machine stays FORMER until FORGET, so a killed run continues. Each step can be repeated. Nodes that no deployment has
installed, such as those of a user's own kubelets, are never removed unless a listed machine needs their address.

After REVOKE, the open watches of the node end, and its pending certificate requests get no certificate. A later machine
can have the same name. The ConfigMap `revoked-nodes` in `kube-system` records a revocation. A cleaned machine keeps the
files of local volumes, and a lab's machine is deleted with its disk. A demoted master keeps its pods, and loses its
keys and etcd's data. A renamed machine registers without the labels that the file does not set.

A run with `--limit` removes no machine, and a machine that is listed stays, also if it is unreachable. The masters have
the list of all machines, so a run also removes one that another administrator has added. The apiserver of a master that
was not cleaned can use etcd until the keys are rotated. A worker that was not cleaned keeps kube-proxy's certificate
until then, which can read nodes, pods and Services.

If a new machine gets only the name or only the address of a node, the old node's certificates are revoked. That needs
`--prune` if the old machine still runs. If the only master gets another address, the workers cannot use the API until
their services have restarted. Their pods continue to run.
"""

from collections.abc import Collection, Iterator

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.model.decisions.membership import MemberPlan, plan_members
from k8sfromscratch.provisioning.model.decisions.topology import (
    CONFIRM,
    Action,
    MachineState,
    Node,
    Plan,
    Refused,
    Role,
    Step,
    Topology,
)


def plan_changes(topology: Topology) -> Plan:
    """Returns the steps after which the cluster has the machines of the file, or the reasons why that is not safe."""
    try:
        return _plan(topology)
    except Refused as refused:
        return Plan(problems=refused.args)


def _plan(topology: Topology) -> Plan:
    members = plan_members(topology)
    topology = members.joined
    replacements = plan_replacements(topology)
    leaving = [machine for machine in topology.select(Role.FORMER) if not _has_successor(topology, machine)]
    demoted = [worker for worker in topology.select(Role.WORKER) if worker.is_usable and _is_master(topology, worker)]
    staying = {machine.name for machine in topology.listed if machine.is_usable} - {step.name for step in replacements}
    if not topology.may_prune:  # an interrupted removal may have drained them
        staying |= {machine.name for machine in leaving if machine.is_read}
    repairs = tuple(
        Step(Action.UNCORDON, node.name) for node in topology.nodes if node.is_drained and node.name in staying
    )
    if topology.may_prune and not topology.is_etcd_unknown:
        return Plan(members.joins, replacements, (*repairs, *_list_removals(topology, members, leaving, demoted)))
    known = {machine.address for machine in (*leaving, *demoted)}
    kept = (
        *(f"machine {_describe(topology, machine)}" for machine in leaving),
        *(
            f"{step.subject} on {step.name}{_offer_backup(topology, step)}"
            for step in _list_lost_volumes(topology, _list_freed_names(topology, leaving))
        ),
        *(f"the control plane of {machine.name}" for machine in demoted),
        *(f"etcd member {member.name} ({member.address})" for member in members.kept if member.address not in known),
    )
    return Plan(members.joins, replacements, repairs, kept)


def plan_replacements(topology: Topology) -> tuple[Step, ...]:
    """Returns the steps that must precede the start of the kubelets. Raises Refused."""
    steps = [step for node in topology.nodes for step in _list_replacement_steps(topology, node)]
    followed = (
        machine
        for machine in topology.select(Role.FORMER)
        if _has_successor(topology, machine) and not (machine.was_master and topology.is_etcd_unknown)
    )
    return (*steps, *(Step(Action.FORGET, machine.name, machine.address) for machine in followed))


def list_demoted(topology: Topology) -> set[str]:
    """Returns the workers that have the mark of a master, although the API and etcd no longer know them as one.

    The topology's nodes must be those of an apiserver.
    """
    if topology.is_etcd_unknown:
        return set()
    members = topology.etcd.members if topology.etcd else ()
    return {
        worker.name
        for worker in topology.select(Role.WORKER)
        if worker.was_master
        and not any(node.is_master for node in topology.nodes if node.name == worker.name)
        and not any(worker.name == member.name or worker.address == member.address for member in members)
    }


def _describe(topology: Topology, former: MachineState) -> str:
    return f"{former.name} ({former.address})" if _find_listed(topology, former.name) else former.name


def _find_listed(topology: Topology, name: str) -> MachineState | None:
    return next((machine for machine in topology.listed if machine.name == name), None)


def _is_master(topology: Topology, machine: MachineState) -> bool:
    is_labeled = any(node.is_master for node in topology.nodes if node.name == machine.name)
    return machine.has_control_plane or (machine.was_master and is_labeled)


def _has_successor(topology: Topology, former: MachineState) -> bool:
    """Returns whether a listed machine is this one under another name or address, or has replaced it."""
    members = {member.address for member in topology.etcd.members} if topology.etcd else set()
    if former.address in members - {machine.address for machine in topology.listed}:
        return False
    return not former.is_read and any(
        machine.is_usable and (former.address == machine.address or former.name in (machine.name, machine.node_name))
        for machine in topology.listed
    )


def _is_undecided(topology: Topology, former: MachineState) -> bool:
    """Returns whether a listed machine that this run cannot change may be the same one."""
    return not former.is_read and any(
        not machine.is_usable
        and (former.address == machine.address or former.name in (machine.name, machine.node_name))
        for machine in topology.listed
    )


def _has_master_moved(topology: Topology) -> bool:
    """Kubelets may not reach the API then until their restart, so they would end no evicted pod."""
    addresses = {machine.address for machine in topology.listed}
    return any(
        machine.was_master and machine.address not in addresses and _has_successor(topology, machine)
        for machine in topology.select(Role.FORMER)
    )


def _list_replacement_steps(topology: Topology, node: Node) -> Iterator[Step]:
    """Two nodes with one address, or two machines with one name, break the routes to their pods."""
    usable = [machine for machine in topology.listed if machine.is_usable]
    namesake = _find_listed(topology, node.name)
    neighbor = next((machine for machine in usable if machine.name != node.name and machine.ips & node.addresses), None)
    if namesake and not namesake.is_usable:
        if neighbor:
            raise Refused(
                Code.NODE_CONFLICT.mark(
                    f"{neighbor.name} ({neighbor.address}) has the address of the node {node.name}, whose machine"
                    " takes no part in this run: deploy both"
                )
            )
        return
    if namesake and _is_reinstalled(namesake, node):
        yield Step(Action.REVOKE, node.name)
        return
    if namesake and (namesake.node_name == node.name or not node.addresses or namesake.ips & node.addresses):
        return
    renamed = next((machine for machine in usable if machine.node_name == node.name), None)
    if renamed and not _has_been_node(topology, renamed, node):
        raise Refused(
            Code.NODE_CONFLICT.mark(
                f"{renamed.name} ({renamed.address}) reports that it is the node {node.name}, which has another"
                f" address. If you have changed its name and its address, {CONFIRM}. If the report is wrong,"
                f" reinstall {renamed.name}, or remove it from the file"
            )
        )
    successor = renamed or namesake or neighbor
    if successor is None:
        return
    is_running = any(machine.node_name == node.name for machine in topology.select(Role.FORMER))
    if successor is namesake and not is_running:
        yield Step(Action.REVOKE, node.name)
        return
    if is_running and not topology.may_prune:
        raise Refused(
            Code.NODE_CONFLICT.mark(
                f"{successor.name} ({successor.address}) replaces the node {node.name}"
                f" ({', '.join(sorted(node.addresses))}), which still runs: restore the list, or {CONFIRM}"
            )
        )
    has_network = is_running or bool(renamed and renamed.own_addresses & node.addresses)
    if has_network and not _has_master_moved(topology):
        yield Step(Action.DRAIN, node.name)
    if renamed:
        yield Step(Action.STOP_NODE, renamed.name, renamed.address)
    yield Step(Action.REVOKE, node.name)
    yield Step(Action.DELETE_NODE, node.name)
    yield from _discard_volumes(topology, [node.name])


def _is_reinstalled(machine: MachineState, node: Node) -> bool:
    """Only a rotation locks out the old disk of a master, which has all keys."""
    is_worker = not (machine.was_master or node.is_master)
    return is_worker and not machine.node_name and bool(machine.ips & node.addresses)


def _has_been_node(topology: Topology, machine: MachineState, node: Node) -> bool:
    """A worker can report any name. It counts only if the node had the worker's address, or is to be removed anyway."""
    if machine.was_master or machine.ips & node.addresses:
        return True
    return any(
        former.name == node.name and (former.address == machine.address or (topology.may_prune and not former.is_read))
        for former in topology.select(Role.FORMER)
    )


def _list_freed_names(topology: Topology, leaving: list[MachineState]) -> list[str]:
    """If a listed machine has the name of one that leaves, the node is its own by now."""
    return [*dict.fromkeys(machine.name for machine in leaving if _find_listed(topology, machine.name) is None)]


def _list_lost_volumes(topology: Topology, names: Collection[str]) -> list[Step]:
    """Returns a step for each volume that only these nodes can use."""
    kept = {
        volume for node in topology.nodes if node.name not in names for volume in topology.volumes.get(node.name, ())
    }
    lost = {volume: name for name in names for volume in topology.volumes.get(name, ()) if volume not in kept}
    return [Step(Action.DISCARD_VOLUME, name, volume=volume) for volume, name in lost.items()]


def _offer_backup(topology: Topology, step: Step) -> str:
    name, _, claim = step.volume.partition(" of the claim ")
    if not claim or name not in topology.backups:
        return ""
    return f" (its backup is {topology.backups[name]}: `kfs cluster restore --claim {claim}` brings it to another node)"


def _discard_volumes(topology: Topology, names: Collection[str]) -> list[Step]:
    """Raises Refused if these nodes have volumes, and the user has not agreed to lose them."""
    steps = _list_lost_volumes(topology, names)
    if steps and not topology.may_discard_volumes:
        raise Refused(
            *(
                Code.VOLUME_AT_RISK.mark(
                    f"the {step.subject} would be lost with the node {step.name}{_offer_backup(topology, step)}"
                )
                for step in steps
            ),
            *(
                Code.VOLUME_HAS_NO_NODE.mark(f"the volume {name} cannot move, because {reason}")
                for name, reason in topology.unmovable.items()
            ),
            "the data of local-path volumes move if their node runs, and another one suits their pods. Copy other data"
            " yourself, and delete their claims. To agree to the loss, also of a dead node,"
            " repeat your command with --discard-volumes for kfs, DISCARD_VOLUMES=yes for make, or"
            " `--data discard_volumes=true` for pyinfra",
        )
    return steps


def _list_removals(
    topology: Topology, members: MemberPlan, leaving: list[MachineState], demoted: list[MachineState]
) -> Iterator[Step]:
    leaving = [machine for machine in leaving if not _is_undecided(topology, machine)]
    names = _list_freed_names(topology, leaving)
    registered = [name for name in names if any(node.name == name for node in topology.nodes)]
    yield from (Step(Action.DRAIN, name) for name in registered)
    for machine in (*leaving, *demoted):
        if machine.has_control_plane:
            yield Step(Action.STOP_CONTROL_PLANE, machine.name, machine.address)
    yield from members.removals
    yield from (Step(Action.DEMOTE, machine.name, machine.address) for machine in demoted)
    yield from (Step(Action.REVOKE, name) for name in names)
    yield from (Step(Action.DELETE_NODE, name) for name in registered)
    yield from _discard_volumes(topology, names)
    for machine in leaving:
        yield Step(Action.CLEAN, machine.name, machine.address)
        yield Step(Action.FORGET, machine.name, machine.address)
