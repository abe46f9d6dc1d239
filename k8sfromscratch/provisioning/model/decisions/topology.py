"""The machines, members of etcd and nodes of a cluster as the provisioner has observed them, and the steps that change
them. `membership` and `departures` choose the steps.

    the cluster file ──────────► MachineState (MASTER, WORKER) ─┐
    earlier deployments ───────► MachineState (FORMER) ─────────┤
    etcd, with a quorum ───────► Member ────────────────────────┼─► Topology ─► Plan
    an apiserver ──────────────► Node ──────────────────────────┘

Nothing records a plan. Each run observes the cluster again, so it continues the work of a killed run.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cached_property

QUOTA_BYTES = 2 * 2**30
"""The default of etcd's --quota-backend-bytes."""


class Role(Enum):
    MASTER = auto()
    WORKER = auto()
    FORMER = auto()
    """An earlier deployment has installed the machine, and the file no longer has its name with its address."""


@dataclass(frozen=True)
class EtcdData:
    """The identity in a data directory. Both numbers are 0 if it cannot be read."""

    cluster_id: int
    member_id: int


@dataclass(frozen=True)
class MachineState:
    name: str
    address: str
    role: Role
    ips: frozenset[str] = frozenset()
    """Addresses that its node should have."""
    was_master: bool = False
    """True if an earlier deployment may have started etcd on it, and no later one has made it a worker."""
    is_read: bool = False
    """False if the following fields are unknown."""
    is_usable: bool = False
    """True if it is read, and this run may change it."""
    own_addresses: frozenset[str] = frozenset()
    """Addresses of its network devices."""
    node_name: str = ""
    """The name with which its kubelet is installed."""
    has_control_plane: bool = False
    data: EtcdData | None = None
    is_etcd_started: bool = False


@dataclass(frozen=True)
class Member:
    id: int
    name: str
    """Empty until the member has started."""
    address: str
    is_learner: bool = False
    is_healthy: bool = False
    """True if it serves clients at its address and has a leader."""
    is_leader: bool = False


@dataclass(frozen=True)
class Etcd:
    """A list of members that a quorum has confirmed."""

    cluster_id: int
    members: tuple[Member, ...]
    used_bytes: int = 0
    is_full: bool = False
    """True if it has the alarm NOSPACE."""


@dataclass(frozen=True)
class Node:
    name: str
    addresses: frozenset[str]
    """Empty until its kubelet has run."""
    is_master: bool = False
    is_drained: bool = False
    """True if a deployment has cordoned it."""


@dataclass(frozen=True)
class Topology:
    machines: tuple[MachineState, ...]
    etcd: Etcd | None
    """None if no member with a quorum responds."""
    nodes: tuple[Node, ...] = ()
    may_prune: bool = False
    """True if the user has confirmed removals, and the run is not limited to some machines."""
    has_own_etcd: bool = True
    """False if the cluster's data are in an etcd of the user."""
    volumes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Name of a node → the PersistentVolumes that are bound to it, with their claims. The Node may be deleted."""
    may_discard_volumes: bool = False
    """True if the user has agreed to lose the volumes of nodes that leave."""
    unmovable: Mapping[str, str] = field(default_factory=dict)
    """Name of a volume → why its data cannot move to another node."""
    backups: Mapping[str, str] = field(default_factory=dict)
    """Name of a volume → the age and the place of its latest backup."""

    def select(self, *roles: Role) -> list[MachineState]:
        return [machine for machine in self.machines if machine.role in roles]

    @cached_property
    def listed(self) -> list[MachineState]:
        return self.select(Role.MASTER, Role.WORKER)

    @cached_property
    def holders(self) -> dict[int, list[MachineState]]:
        """The machines that have the data of each member. Names and addresses can change, so the ID decides."""
        if self.etcd is None:
            return {}
        found: dict[int, list[MachineState]] = {member.id: [] for member in self.etcd.members}
        for machine in self.machines:
            if machine.data and machine.data.cluster_id == self.etcd.cluster_id:
                found.get(machine.data.member_id, []).append(machine)
            elif machine.data and not machine.data.member_id:
                for member in self.etcd.members:
                    if member.address == machine.address:
                        found[member.id].append(machine)
        return found

    @property
    def is_etcd_unknown(self) -> bool:
        return self.has_own_etcd and self.etcd is None


class Action(Enum):
    """The values are a verb, its object and the effect, for the plan that the user reads."""

    BOOTSTRAP = ("create", "etcd member", "the first member of a new cluster")
    JOIN = ("add", "etcd member", "as a learner, which copies the data and does not vote")
    PROMOTE = ("promote", "etcd member", "it votes from now on")
    MOVE = ("move", "etcd member", "it restarts with the new address")
    LEAD = ("elect", "etcd member", "the present leader must stop")
    REMOVE_MEMBER = ("delete", "etcd member", "a majority of the other members is healthy")
    DISCARD = ("move away", "etcd data", "they belong to a removed member")
    DRAIN = ("drain", "node", "its pods are evicted, within their disruption budgets")
    UNCORDON = ("uncordon", "node", "an interrupted deployment has drained it")
    ADMIT = ("admit", "node certificate", "that of an earlier machine with this name stays revoked")
    STOP_NODE = ("stop", "node services", "they start again with the new name")
    STOP_CONTROL_PLANE = ("stop", "control plane", "clients use the other masters")
    REVOKE = ("revoke", "node certificates", "the apiservers reject them from now on")
    DELETE_NODE = ("delete", "node", "with its labels and its remaining pods")
    DISCARD_VOLUME = ("discard", "volume", "no pod can use its data afterwards")
    DEMOTE = ("delete", "control plane", "with its keys and etcd's data; the machine remains a worker")
    CLEAN = ("delete", "machine", "it loses our software, or is deleted with its disk in a lab")
    FORGET = ("forget", "machine", "this host no longer looks for it")


@dataclass(frozen=True)
class Step:
    """`name` and `address` are those of the machine, or of the member or node if it has no machine."""

    action: Action
    name: str
    address: str = ""
    member_id: int = 0
    volume: str = ""

    @property
    def subject(self) -> str:
        return f"{self.action.value[1]} {self.volume}".strip()

    @property
    def claim(self) -> str:
        """NAMESPACE/NAME of the volume's claim, or ""."""
        return self.volume.partition(" of the claim ")[2]


@dataclass(frozen=True)
class Plan:
    """The steps of a deployment in their order. If it has problems, none of them may run."""

    joins: tuple[Step, ...] = ()
    """Before the control plane starts: changes of etcd's members, except the removal of working ones."""
    replacements: tuple[Step, ...] = ()
    """Before the kubelets start: removes the nodes whose name or address another machine gets."""
    removals: tuple[Step, ...] = ()
    """When all other machines are healthy and no longer use those that leave."""
    kept: tuple[str, ...] = ()
    """What would be removed with the user's confirmation and a quorum, such as `machine worker-2`."""
    problems: tuple[str, ...] = ()


class Refused(Exception):
    """A change is not safe. Each argument states a problem and its remedy."""


CONFIRM = "confirm the removal with --prune (pyinfra: `--data prune=true`) in a run without --limit"
