"""Defines what the runner needs to run a controller: its name, its triggers, and a function that plans one key.

The controllers of this package only read caches and pass the objects to a pure function in `decisions`. A *key*
names the object to plan: `namespace/name`, a uid, or a fixed word if one plan covers all objects. It does not contain
the event.
"""

from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Any, Concatenate, ParamSpec, TypeVar

from prometheus_client import CollectorRegistry

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, controller_of, is_deleting, key_of, labels_of, spec_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors.indexes import find_rarest_terms, format_term, list_terms
from k8sfromscratch.api.selectors.labels import Selector, parse_object
from k8sfromscratch.client import Client, Informer, Informers
from k8sfromscratch.client.selecting import Selecting
from k8sfromscratch.client.store import IndexFunction
from k8sfromscratch.client.workqueue import find_namespace
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import call_on_loop, measure_json, run_sized
from k8sfromscratch.components.controller_manager.decisions.jobs import job_pods
from k8sfromscratch.components.controller_manager.decisions.workloads import replica_counts
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra.claims import list_created_claims, list_devices, uses_claims
from k8sfromscratch.core.dra.pools import PoolId
from k8sfromscratch.core.network.service_endpoints import find_service_keys
from k8sfromscratch.core.plan import Plan

INPUT_BYTES = 64
"""A plan needs about as long for one more pod as for so many more bytes of its object."""

S = TypeVar("S", bound=Object | None)
T = TypeVar("T")
P = ParamSpec("P")

Planner = Callable[[str, datetime], Awaitable[Plan]]
KeysOf = Callable[[Object | None, Object | None], Iterable[str]]
"""(old, new) of a watched object -> the keys to plan. `old` is None for a new object, `new` for a deleted one."""


@dataclass(frozen=True)
class Trigger:
    """Enqueues keys when an object of the informer changes."""

    informer: Informer
    keys_of: KeysOf


@dataclass(frozen=True)
class Controller:
    """Describes one controller for the runner: its planner, and the objects that trigger and feed it."""

    name: str
    """Upstream's name, such as `replicaset-controller`. Used for metrics, logs, and events if `event_source` is empty.
    """
    plan: Planner
    triggers: tuple[Trigger, ...] = ()
    reads: tuple[Informer, ...] = ()
    """Other caches that the plans read. The runner waits until they are filled."""
    event_source: str = ""
    serial: bool = False
    """True if a plan depends on the writes for other keys. Then there is one worker, and each plan waits until the
    caches contain all earlier writes.
    """
    retry_after_s: float | None = None
    """Delay after a failure. By default, it grows with each failure."""
    first_keys: tuple[str, ...] = ()
    count_inputs: Callable[[str], int] = lambda key: 0
    """Returns the number of objects whose changes trigger a key, such as the pods of a Job. With many, the runner pauses
    between the plans.
    """
    namespace_of: Callable[[str], str] = find_namespace
    """Returns the namespace of a key. Namespaces take turns in the queue."""
    count_creation: Callable[[Object, bool], None] | None = None
    """Receives each object that the controller creates, and whether that succeeded. For metrics."""
    background: Callable[[Callable[[str], None]], Coroutine[Any, Any, None]] | None = None
    """An additional task next to the workers, for example one with its own watches. It receives a function that
    enqueues keys.
    """

    @property
    def informers(self) -> tuple[Informer, ...]:
        return (*(trigger.informer for trigger in self.triggers), *self.reads)


@dataclass(frozen=True)
class Context:
    """The clients, caches and options that all controllers of a process share."""

    client: Client
    metadata_client: Client
    """The same client, but it requests only metadata (PartialObjectMetadata). For controllers that read objects of all
    kinds.
    """
    env: Env
    informers: Informers
    options: Options
    registry: CollectorRegistry
    shared: dict[str, Informer] = field(default_factory=dict)
    """The caches that `informer` has returned, by group resource."""

    def informer(self, resource: Resource) -> Informer:
        """Returns the shared cache of a built-in resource. It has all indexes that the controllers use."""
        informer = self.shared[resource.group_resource] = self.informers.get(resource, indexers=INDEXERS)
        return informer


async def decide(function: Callable[Concatenate[S, P], T], subject: S, /, *arguments: P.args, **named: P.kwargs) -> T:
    """Calls a function of `core` for an object. Uses a thread if the object is large, or its lists of inputs are long.

    The function must not read a cache, except through `InNamespace` or `call_on_loop`.
    """
    inputs = sum(len(argument) for argument in arguments if type(argument) is list)
    return await run_sized(measure_json(subject) + inputs * INPUT_BYTES, function, subject, *arguments, **named)


# Indexes. All caches have the same ones; an index ignores kinds to which it does not apply.

BY_NAMESPACE = "namespace"
BY_CONTROLLER = "controller"
BY_LABEL = "label"
"""Pods, nodes and ClusterRoles by each of their labels, see `find_labeled`."""
BY_NODE = "node"
BY_SERVICE = "service"
BY_JOB = "job"
BY_REPLICA_STATE = "replica-state"
BY_CLAIM = "claim"
"""Pods by the claims that they use, and volumes by the claim in `claimRef`. The value is the claim's key."""
BY_RESOURCE_CLAIM = "resource-claim"
"""Pods by the keys of their ResourceClaims, and by those of their ResourceClaimTemplates (see `of_template`)."""
BY_DEVICE_POOL = "device-pool"
"""ResourceClaims by the pools of their devices, see `of_pool`."""
BY_VOLUME = "volume"
"""VolumeAttachments by the persistent volume."""
BY_CLASS_IF_UNBOUND = "class-if-unbound"
"""Free volumes and unbound claims, by storage class."""


def _orphans_of(namespace: str) -> str:
    """Returns the scope of a namespace's objects without a controller. The index by controller has them by label."""
    return f"orphans/{namespace}"


def _by_controller(obj: Object) -> Iterable[str]:
    reference = controller_of(obj)
    if reference is not None:
        return (reference["uid"],)
    is_adoptable = obj["kind"] in ("Pod", "ReplicaSet", "ControllerRevision")
    return list_terms(_orphans_of(objects.namespace(obj)), labels_of(obj)) if is_adoptable else ()


def _by_label(obj: Object) -> Iterable[str]:
    if obj["kind"] not in ("Pod", "Node", "ClusterRole"):
        return ()
    namespace = objects.namespace(obj)
    return [format_term(namespace, name, value) for name, value in labels_of(obj).items()]


def _locate(informer: Informer, namespace: str, selector: Selector | None) -> list[tuple[str, str]]:
    """Returns the indexes and values under which all selected objects are, with as few others as possible."""
    terms = [] if selector is None else find_rarest_terms(namespace, selector, partial(informer.store.count, BY_LABEL))
    return [(BY_NAMESPACE if term == namespace else BY_LABEL, term) for term in terms]


def find_labeled(informer: Informer, namespace: str, selector: Selector | None) -> list[Object]:
    """Returns the objects with the rarest label that the selector requires. The caller checks the other requirements.

    `namespace` is empty for cluster-scoped objects. None selects nothing.
    """
    return [obj for place in _locate(informer, namespace, selector) for obj in informer.store.by_index(*place)]


def count_labeled(informer: Informer, namespace: str, selector: Selector | None) -> int:
    """Returns the number of objects that `find_labeled` would return."""
    return sum(informer.store.count(*place) for place in _locate(informer, namespace, selector))


def index_by(informer: Informer, name: str, values_of: IndexFunction) -> Callable[[str], list[Object]]:
    """Adds an index that only one controller needs. Returns the function that finds the objects with a value."""
    informer.store.add_indexers({name: values_of})
    return partial(informer.store.by_index, name)


def index_if(informer: Informer, name: str, is_wanted: Callable[[Object], object]) -> Callable[[], list[Object]]:
    """Returns a function that lists the objects that meet a condition, without reading the others."""
    return partial(index_by(informer, name, lambda obj: ("",) if is_wanted(obj) else ()), "")


def _by_node(obj: Object) -> Iterable[str]:
    node_name = spec_of(obj).get("nodeName")
    return (node_name,) if node_name else ()


def _by_job(obj: Object) -> Iterable[str]:
    """Indexes pods with a Job's finalizer by the key of that Job."""
    job = job_pods.job_name(obj)
    return (f"{objects.namespace(obj)}/{job}",) if job else ()


def _by_claim(obj: Object) -> Iterable[str]:
    if obj["kind"] == "Pod":
        return [f"{objects.namespace(obj)}/{name}" for name in volume_fields.claim_names(obj)]
    reference = volume_fields.claim_ref(obj) if obj["kind"] == "PersistentVolume" else None
    return (f"{reference.get('namespace')}/{reference.get('name')}",) if reference is not None else ()


def of_template(key: str) -> str:
    """Returns the index value of the pods that use a ResourceClaimTemplate, in the index by resource claim."""
    return f"template:{key}"


def _by_resource_claim(obj: Object) -> Iterable[str]:
    if obj["kind"] != "Pod" or not uses_claims(obj):
        return ()
    namespace, entries = objects.namespace(obj), spec_of(obj).get("resourceClaims") or ()
    templates = {entry["resourceClaimTemplateName"] for entry in entries if entry.get("resourceClaimTemplateName")}
    return [
        *{f"{namespace}/{name}" for name in list_created_claims(obj)},
        *(of_template(f"{namespace}/{name}") for name in templates),
    ]


def of_pool(pool: PoolId) -> str:
    """Returns the index value of the claims with devices of a pool, in the index by device pool."""
    return "/".join(pool)


def _by_device_pool(obj: Object) -> Iterable[str]:
    if obj["kind"] != "ResourceClaim":
        return ()
    return {of_pool(device[:2]) for device, _ in list_devices(obj)}


def _by_volume(obj: Object) -> Iterable[str]:
    source = spec_of(obj).get("source") if obj["kind"] == "VolumeAttachment" else None
    return (source["persistentVolumeName"],) if source and source.get("persistentVolumeName") else ()


def _by_class_if_unbound(obj: Object) -> Iterable[str]:
    if obj["kind"] == "PersistentVolume":
        is_unbound = volume_fields.claim_ref(obj) is None
    else:
        is_unbound = obj["kind"] == "PersistentVolumeClaim" and volume_fields.BIND_COMPLETED not in annotations_of(obj)
    return (volume_fields.storage_class_of(obj),) if is_unbound else ()


INDEXERS: Mapping[str, Callable[[Object], Iterable[str]]] = {
    BY_NAMESPACE: lambda obj: (objects.namespace(obj),),
    BY_CONTROLLER: _by_controller,
    BY_LABEL: _by_label,
    BY_NODE: _by_node,
    BY_SERVICE: find_service_keys,
    BY_JOB: _by_job,
    BY_REPLICA_STATE: replica_counts.index_values,
    BY_CLAIM: _by_claim,
    BY_RESOURCE_CLAIM: _by_resource_claim,
    BY_DEVICE_POOL: _by_device_pool,
    BY_VOLUME: _by_volume,
    BY_CLASS_IF_UNBOUND: _by_class_if_unbound,
}


# Functions that convert a change to keys, for several controllers.


def own_key(old: Object | None, new: Object | None) -> Iterable[str]:
    present = new if new is not None else old
    return (key_of(present),) if present is not None else ()


def dependent_keys(resource: Resource, owners: Informer) -> KeysOf:
    """Returns a function that finds the keys of an object's owners, before and after the change.

    For an object without a controller, these are the owners that could adopt it.
    """
    selecting = Selecting(owners)

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        keys: list[str] = []
        for obj in (old, new):
            if obj is None:
                continue
            reference = controller_of(obj)
            if reference is not None:
                if reference["kind"] == resource.kind and reference["apiVersion"] == resource.api_version:
                    keys.append(f"{objects.namespace(obj)}/{reference['name']}")
            elif obj is new and not is_deleting(obj):
                keys += selecting.find_keys(objects.namespace(obj), labels_of(obj))
        return dict.fromkeys(keys)

    return keys_of


def count_dependents(owners: Informer, dependents: Informer) -> Callable[[str], int]:
    """Returns a function that counts the objects that the owner with a key controls."""

    def count(key: str) -> int:
        owner = owners.store.get(key)
        return dependents.store.count(BY_CONTROLLER, objects.uid(owner)) if owner is not None else 0

    return count


def count_in_namespace(informer: Informer) -> Callable[[str], int]:
    """Returns a function that counts the objects in the namespace of a key."""
    return lambda key: informer.store.count(BY_NAMESPACE, key.partition("/")[0])


class InNamespace(Mapping[str, Object]):
    """The cached objects of a namespace, by name. Nothing is copied, so a lookup does not depend on their number."""

    def __init__(self, informer: Informer, namespace: str) -> None:
        self._store, self._namespace = informer.store, namespace

    def __getitem__(self, name: str) -> Object:
        obj = self._store.get(f"{self._namespace}/{name}")
        if obj is None:
            raise KeyError(name)
        return obj

    def __iter__(self) -> Iterator[str]:
        return map(objects.name, call_on_loop(self._store.by_index, BY_NAMESPACE, self._namespace))

    def __len__(self) -> int:
        return self._store.count(BY_NAMESPACE, self._namespace)


def find_orphans(informer: Informer, owner: Object) -> list[Object]:
    """Returns the objects without a controller that the owner may select. The caller checks the selector."""
    store, scope = informer.store, _orphans_of(objects.namespace(owner))
    selector = parse_object(objects.selector(owner)) if store.count(BY_CONTROLLER, scope) else None
    terms = [] if selector is None else find_rarest_terms(scope, selector, partial(store.count, BY_CONTROLLER))
    return [obj for term in terms for obj in store.by_index(BY_CONTROLLER, term)]


def candidates(informer: Informer, owner: Object) -> list[Object]:
    """Returns the objects that `decisions.adoption` checks: the owner's, and those that it may adopt."""
    return [*informer.store.by_index(BY_CONTROLLER, objects.uid(owner)), *find_orphans(informer, owner)]
