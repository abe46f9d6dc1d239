"""Reads all machines and the control host once in each run, and ends the deployment if it would damage the cluster.

    read the machines in parallel ─► take the masters' keys if they are newer ─► `guards` ─► StepFailed

This happens before any role asks for a certificate, so a refused run creates no key. It also happens with `--dry`.
Masters are read even if `--limit` excludes them, because only they know the cluster. So are the machines that have left
the inventory. `provisioning.members` continues from the result, and reads the masters again between its steps.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.lifecycle.volume_copies import describe_age
from k8sfromscratch.machine_tool.waiting import FOREVER
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, once, run_on_all
from k8sfromscratch.provisioning.cluster.known_machines import KnownMachine, read_known_machines
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.installation import ApiState, Installation, MasterInstallation
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.keys.key_copies import take_newer_keys
from k8sfromscratch.provisioning.model.decisions.departures import plan_changes
from k8sfromscratch.provisioning.model.decisions.local_volumes import Placement
from k8sfromscratch.provisioning.model.decisions.topology import Action, Plan, Topology
from k8sfromscratch.provisioning.model.fingerprints import list_rotated_fingerprints
from k8sfromscratch.provisioning.model.host_data import Node
from k8sfromscratch.provisioning.preflight.guards import ControlHost, check_store, find_problems
from k8sfromscratch.provisioning.preflight.observed import Observation, find_apiserver, list_installations
from k8sfromscratch.provisioning.preflight.requirements import NO_SUDO, NOT_ROOT
from k8sfromscratch.provisioning.preflight.volume_placement import plan_moves

READINGS = 4
"""A member that has just started, or has lost its leader, is healthy within these readings."""
PAUSE_S = 3


@dataclass(frozen=True)
class ObservedCluster:
    deployment: Deployment
    observations: tuple[Observation, ...]
    remotes: Mapping[tuple[str, str], Remote]
    """By the name and the address of the machine."""
    known: tuple[KnownMachine, ...]
    control_host: ControlHost
    moves: Placement = field(default_factory=lambda: Placement({}, {}))
    """The volumes of machines that leave. `topology` lacks those that will move."""

    @cached_property
    def topology(self) -> Topology:
        found = self.control_host.build_topology(self.observations)
        moved = {volume.name for volume in self.moves.targets}
        volumes = {
            node: tuple(volume for volume in own if volume.split()[0] not in moved)
            for node, own in found.volumes.items()
        }
        unmovable = {volume.name: reason for volume, reason in self.moves.obstacles.items()}
        return replace(found, volumes=volumes, unmovable=unmovable, backups=self._describe_backups())

    def _describe_backups(self) -> dict[str, str]:
        now_s = self.deployment.clock.now().timestamp()
        return {
            name: f"{describe_age(now_s - time_s)} old, {f'on {holder}' if holder else 'in the bucket'}"
            for name, (time_s, holder) in self._api_state.copies.items()
        }

    @property
    def leaving(self) -> dict[str, Remote]:
        """The machines that still respond, and whose names have left the file."""
        listed = {machine.name for machine in self.deployment.machines}
        return {
            machine.node.name: self.remotes[machine.key]
            for machine, _ in list_installations(self.observations)
            if machine.node.name not in listed
        }

    @property
    def responding(self) -> dict[str, Remote]:
        """The machines of this run by their names, and those that have left the file and still respond."""
        return self.leaving | {machine.name: machine.remote for machine in self.deployment.active}

    @property
    def _api_state(self) -> ApiState:
        """It is empty if no apiserver responds."""
        found = find_apiserver(self.observations)
        return found[1] if found else ApiState()

    @property
    def unfinished_moves(self) -> Mapping[str, Object]:
        return self._api_state.moves

    @property
    def volume_nodes(self) -> dict[str, str]:
        """The node of each volume, if an apiserver responds."""
        return {volume.split()[0]: node for node, volumes in self.topology.volumes.items() for volume in volumes}

    @cached_property
    def plan(self) -> Plan:
        return plan_changes(self.topology)

    @property
    def revoked(self) -> Mapping[str, str]:
        return self._api_state.revoked

    def find_apiserver(self) -> MasterRemote | None:
        """Returns a master of the inventory whose apiserver has responded."""
        found = find_apiserver(self.observations)
        return self.get_master(*found[0].key) if found and found[0].node.is_master else None

    def get_master(self, name: str, address: str) -> MasterRemote:
        """Raises StepFailed unless the machine is a master, or an earlier one that still has its control plane."""
        if not any(seen.may_describe_cluster for seen in self.observations if seen.key == (name, address)):
            raise StepFailed(
                f"{name} is no master, and cannot change the cluster: start the masters", code=Code.MACHINES_MISSING
            )
        return MasterRemote.trust(self.remotes[name, address])

    def get_found(self, name: str, address: str) -> Installation | str:
        return next(observation.found for observation in self.observations if observation.key == (name, address))

    def read_again(self, *, with_nodes: bool) -> "ObservedCluster":
        """Returns the present state of the machines that have or get a control plane. Hosts that have failed meanwhile
        count as excluded.
        """

        def update(index: int) -> Observation:
            observation = self.observations[index]
            remote = self.remotes[observation.key]
            found = observation.found
            if isinstance(found, Installation) and (observation.node.is_master or found.has_control_plane):
                found = _read(remote, observation.may_describe_cluster, with_nodes=with_nodes, with_release=False)
            is_excluded = not observation.is_former and remote.presence is not Presence.ACTIVE
            return replace(observation, found=found, is_excluded=is_excluded)

        known = {(machine.name, machine.address) for machine in read_known(self.deployment)}
        remaining = [
            index
            for index, observation in enumerate(self.observations)
            if not observation.is_former or observation.key in known
        ]
        return replace(self, observations=tuple(run_on_all(update, remaining).values()))


def refuse(problems: Sequence[str]) -> None:
    """Raises StepFailed if there are problems."""
    if problems:
        raise StepFailed("\n  - ".join(("preflight: the deployment stops before any change:", *problems)))


@once
def observe_cluster(deployment: Deployment) -> ObservedCluster:
    """Returns the cluster as the run has found it. Only the first call reads it. Raises StepFailed with all problems."""
    known = read_known(deployment)
    listed = {(machine.name, machine.address): machine.remote for machine in deployment.machines}
    formers = _select_formers(known, listed)
    remotes = listed | {key: deployment.connect(former) for key, former in formers.items()}
    successors = {machine.address: f"{machine.name} has its address" for machine in deployment.machines}
    excluded_workers = [
        (machine.name, machine.address)
        for machine in deployment.machines
        if not machine.is_master and machine.remote.presence is Presence.EXCLUDED
    ]
    masters = {(master.name, master.address) for master in deployment.masters}
    were_masters = {machine.address for machine in known if machine.was_master}
    surveys = {(machine.name, machine.address): machine.survey for machine in deployment.machines}

    def read(key: tuple[str, str]) -> Installation | str:
        _, address = key
        if key in formers and address in successors:
            return successors[address]
        is_master = formers[key].was_master if key in formers else key in masters or address in were_masters
        if not is_master and (survey := surveys.get(key)):
            return _require_root(survey.installation)
        return _read(remotes[key], is_master)

    found = dict(run_on_all(read, [key for key in remotes if key not in excluded_workers]))
    states = [state for key, state in found.items() if key not in formers]
    if not any(isinstance(state, Installation) and state.has_etcd_data for state in states):
        # Only the excluded workers can still show that a cluster exists.
        found |= run_on_all(read, excluded_workers)
    observations = []
    for machine in deployment.machines:
        key = (machine.name, machine.address)
        is_excluded = machine.remote.presence is Presence.EXCLUDED
        state = found.get(key, "--limit excludes it")
        observations.append(Observation(machine, state, is_excluded, was_master=machine.address in were_masters))
        machine.installation = state if isinstance(state, Installation) else MasterInstallation()
    if not deployment.is_before_restore:
        refuse(check_store(observations, has_own_etcd=deployment.settings.external_etcd is None))
        take_newer_keys(deployment, [master for master in deployment.masters if master.installation.keys])
        known = read_known(deployment)  # the masters may know more than this host did
        formers = _select_formers(known, listed)
        remotes |= {key: deployment.connect(former) for key, former in formers.items() if key not in remotes}
        found |= run_on_all(read, formers.keys() - found.keys())
    control_host = _read_control_host(deployment)
    observations += [
        _check_former(former, found[key], deployment.machines, control_host) for key, former in formers.items()
    ]
    cluster = ObservedCluster(deployment, tuple(observations), remotes, tuple(known), control_host)
    # A dry run does not start the masters, and the guards need their state.
    if not any(master.remote.presence is Presence.TO_START for master in deployment.masters):
        cluster = _judge(_add_moves(cluster))
    for machine in deployment.masters:
        machine.is_moving = any((step.action, step.name) == (Action.MOVE, machine.name) for step in cluster.plan.joins)
    return cluster


def _select_formers(
    known: Iterable[KnownMachine], listed: Collection[tuple[str, str]]
) -> dict[tuple[str, str], KnownMachine]:
    """Returns the machines of earlier deployments that have left the inventory, by their name and address."""
    by_key = {(machine.name, machine.address): machine for machine in known}
    return {key: machine for key, machine in by_key.items() if key not in listed}


def read_known(deployment: Deployment) -> list[KnownMachine]:
    return read_known_machines(deployment.data, deployment.masters[0].login, deployment.key_store.read())


def _add_moves(cluster: ObservedCluster) -> ObservedCluster:
    deployment = cluster.deployment
    api = cluster.find_apiserver()
    leaving = {name: remote for name, remote in cluster.leaving.items() if cluster.topology.volumes.get(name)}
    if api is None or not leaving or deployment.is_before_restore or deployment.is_limited:
        return cluster
    return replace(cluster, moves=plan_moves(deployment, api.list_placement_objects(), leaving))


def _judge(cluster: ObservedCluster) -> ObservedCluster:
    """Reads the masters again while a member that is starting could explain the problems."""
    attempts = cluster.deployment.clock.repeat(FOREVER, PAUSE_S * cluster.deployment.data.timeout_factor)
    for reading, _ in enumerate(attempts, start=1):
        if reading > 1:
            cluster = cluster.read_again(with_nodes=True)
        problems = tuple(find_problems(cluster.observations, cluster.control_host, cluster.plan))
        topology = cluster.topology
        is_settled = topology.etcd is not None and all(member.is_healthy for member in topology.etcd.members)
        is_started = any(machine.is_etcd_started for machine in topology.machines)
        is_plan_refused = bool(problems) and problems == cluster.plan.problems
        may_recover = is_plan_refused and is_started and not is_settled
        if not may_recover or reading == READINGS:
            break
    refuse(problems)
    return cluster


def _read(remote: Remote, is_master: bool, *, with_nodes: bool = True, with_release: bool = True) -> Installation | str:
    """Returns the machine's state, or the reason why it cannot be read. `is_master` includes earlier masters."""
    if remote.presence in (Presence.TO_CREATE, Presence.TO_START):
        return MasterInstallation() if remote.presence is Presence.TO_CREATE else "it does not run"
    try:
        if remote.presence is Presence.EXCLUDED and with_release:  # the lock has tested the others
            remote.require_response()
        if is_master:
            master = MasterRemote.trust(remote)
            found: Installation = master.read_master_installation(with_nodes=with_nodes, with_release=with_release)
        else:
            found = remote.read_installation(with_release=with_release)
    except Unreachable as error:
        return error.reason
    except StepFailed as error:
        return str(error) if remote.is_root() else f"{NO_SUDO} ({error})"
    return _require_root(found)


def _require_root(found: Installation) -> Installation | str:
    return found if found.uid == 0 else NOT_ROOT.format(uid=found.uid)


def _check_former(
    former: KnownMachine, found: Installation | str, listed: Iterable[Machine], control_host: ControlHost
) -> Observation:
    """Another machine may have the address by now. It counts as not read, so that no step changes it."""
    if isinstance(found, Installation):
        authority = found.keys.get("ca.crt")
        if same := [machine.name for machine in listed if machine.address in found.addresses]:
            found = f"it is the machine {same[0]}"
        elif (
            not control_host.is_before_restore
            and authority not in (None, control_host.keys.get("ca.crt"))
            and ("ca.crt", authority) not in control_host.rotated_keys
        ):
            found = "it has the CA of another cluster"
        elif found.node_name not in ("", former.name) or former.address not in found.addresses:
            found = "SSH reaches another machine"
    node = Node(former.name, former.address, (former.address,))
    return Observation(node, found, is_former=True, was_master=former.was_master)


def _read_control_host(deployment: Deployment) -> ControlHost:
    data = deployment.data
    store = deployment.key_store
    settings = deployment.settings.dump_settings()
    stored = store.read()
    masters, nodes = store.read_last_deployment()
    return ControlHost(
        str(data.pki_directory),
        store.read_fingerprints(),
        settings | {"dns_address": data.dns_address, "kube_proxy": str(settings["kube_proxy"]).lower()},
        masters,
        nodes,
        data.admin_kubeconfig.exists(),
        rotated_keys=list_rotated_fingerprints(stored.files if stored else {}),
        api_address=data.api_address,
        may_prune=data.prune and not deployment.is_limited,
        has_own_etcd=deployment.settings.external_etcd is None,
        may_discard_volumes=data.discard_volumes,
        is_before_restore=deployment.is_before_restore,
    )
