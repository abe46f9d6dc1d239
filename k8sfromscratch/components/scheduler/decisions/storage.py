"""Claims, volumes and storage classes as the scheduler sees them.

After a decision, the scheduler reserves volumes and nodes for claims. The API shows this only later, so the next decision
must already respect it:

    volume v1     free in the API, reserved for claim `data-0`     no other pod can get it
    claim data-1  no node in the API, reserved on node n2          other pods with this claim can only run on n2
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.core.volumes.matching import find_reserved_volume


@dataclass(frozen=True, slots=True)
class Reservation:
    """What must be written before the pod can start on its node."""

    node: str
    volumes: Sequence[tuple[Object, Object]] = ()
    """Existing volumes, each with the claim that gets it."""
    new_volumes: Sequence[Object] = ()
    """Claims that need a new volume on the node."""

    @property
    def claims(self) -> Iterable[Object]:
        yield from (claim for _, claim in self.volumes)
        yield from self.new_volumes


class Storage:
    """The objects, by key or name, and the reservations. Stored objects must not be changed."""

    def __init__(self) -> None:
        self.version = 0
        """Increases with each change."""
        self.claims: dict[str, Object] = {}
        self.volumes: dict[str, Object] = {}
        self.classes: dict[str, Object] = {}
        self.csi_drivers: dict[str, Object] = {}
        self.csi_nodes: dict[str, Object] = {}
        self.capacities: dict[str, Object] = {}
        """CSIStorageCapacity objects: how much storage a class offers on a group of nodes."""
        self.attachments: dict[str, Object] = {}
        self._free: dict[str, dict[str, None]] = {}
        """Storage class -> volumes without a claim."""
        self._reserved_for: dict[str, dict[str, None]] = {}
        """Claim -> volumes whose `claimRef` names it."""
        self._chosen_volumes: dict[str, str] = {}
        """Claim -> the existing volume that the scheduler chose for it."""
        self._chosen_nodes: dict[str, str] = {}
        """Claim -> the node that needs a new volume."""

    def put(self, objects: dict[str, Object], key: str, obj: Object | None) -> None:
        """Stores or removes an object in one of the dictionaries above."""
        old = objects.pop(key, None)
        if obj is not None:
            objects[key] = obj
        if objects is self.volumes:
            if old is not None:
                self._unindex_volume(old)
            if obj is not None:
                index, value = self._place_of(obj)
                index.setdefault(value, {})[key] = None
        self.version += 1

    def free_volumes(self, storage_class: str) -> list[Object]:
        """Returns the volumes of a class that no claim has, and that are not reserved."""
        taken = set(self._chosen_volumes.values())
        return [self.volumes[name] for name in self._free.get(storage_class, ()) if name not in taken]

    def reserved_volume(self, claim: Object) -> Object | None:
        """Returns the volume that the scheduler chose for the claim, or that names the claim in its `claimRef`."""
        key = key_of(claim)
        chosen = self.volumes.get(self._chosen_volumes.get(key, ""))
        return chosen or find_reserved_volume(claim, [self.volumes[name] for name in self._reserved_for.get(key, ())])

    def node_of(self, claim: Object) -> str:
        """Returns the node that was chosen for the claim's new volume, or an empty string."""
        chosen = self._chosen_nodes.get(key_of(claim))
        return chosen or annotations_of(claim).get(volume_fields.SELECTED_NODE, "")

    def reserve(self, reservation: Reservation) -> None:
        for volume, claim in reservation.volumes:
            self._chosen_volumes[key_of(claim)] = volume["metadata"]["name"]
        for claim in reservation.new_volumes:
            self._chosen_nodes[key_of(claim)] = reservation.node
        self.version += 1

    def release(self, reservation: Reservation) -> None:
        """Ends a reservation. Must be called when the API shows the bindings, or after a failure."""
        for claim in reservation.claims:
            self._chosen_volumes.pop(key_of(claim), None)
            self._chosen_nodes.pop(key_of(claim), None)
        self.version += 1

    def _unindex_volume(self, volume: Object) -> None:
        index, value = self._place_of(volume)
        del index[value][volume["metadata"]["name"]]
        if not index[value]:
            del index[value]

    def _place_of(self, volume: Object) -> tuple[dict[str, dict[str, None]], str]:
        reference = volume_fields.claim_ref(volume)
        if reference is None:
            return self._free, volume_fields.storage_class_of(volume)
        return self._reserved_for, f"{reference.get('namespace')}/{reference.get('name')}"
