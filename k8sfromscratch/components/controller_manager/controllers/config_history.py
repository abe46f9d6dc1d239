"""Controller that copies the ConfigMaps and Secrets of workloads. A key is `KIND/NAMESPACE/NAME` of a workload.

Watches only trigger plans. Each plan reads sources, copies and revisions from the apiserver, so that no cache contains
values of Secrets, and an outdated cache cannot cause the deletion of a copy that a revision needs.

If a required object is missing and an earlier revision has a copy of it, no new revision begins, and the event
`ConfigMissing` names it. A missing optional object has an empty copy, so its creation is a change. If a ResourceQuota
rejects a copy, the workload gets the event `FailedConfigCopy`, still scales, and rolls out when there is room. If a
copy of the present revision is deleted, the present values are rolled out. After a deletion with `--cascade=orphan`,
the copies stay until a user deletes them, and a new workload gets new ones.
"""

from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, annotations_of, controller_of, is_deleting, key_of
from k8sfromscratch.api.registry import CONTROLLER_REVISIONS, REPLICA_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors.labels import format_selector
from k8sfromscratch.client import Client
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger
from k8sfromscratch.components.controller_manager.decisions.workloads import config_history
from k8sfromscratch.components.controller_manager.decisions.workloads.config_history import is_involved, read_template
from k8sfromscratch.components.controller_manager.watches_on_demand import WatchesOnDemand, keep_identity
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Plan
from k8sfromscratch.core.pods.config_copies import (
    CONFIG_RESOURCES,
    COPIES,
    COPY_FOR,
    WORKLOADS,
    Source,
    has_history,
    read_copies,
)

RETRY_S = 5.0
"""No watch reports that a quota has room again, so the delay after a failure must not grow."""


def config_history_controller(context: Context) -> Controller:
    workloads = {resource.kind: context.informer(resource) for resource in WORKLOADS}
    watches = WatchesOnDemand(context.metadata_client, context.env, keep_identity)
    unsettled: dict[str, tuple[Object, float]] = {}
    """For each key, the template that has no valid seal, and when it was first seen."""

    async def plan(key: str, now: datetime) -> Plan:
        kind, namespace, name = key.split("/")
        resource, workload = workloads[kind].resource, workloads[kind].store.get(f"{namespace}/{name}")
        earlier, now_s = unsettled.pop(key, None), context.env.clock.monotonic()
        if workload is None or is_deleting(workload):
            watches.follow(key, namespace, ())
            return NOTHING
        template = read_template(workload)
        since_s = earlier[1] if earlier is not None and earlier[0] == template else now_s
        if not config_history.is_settled(workload):
            unsettled[key] = template, since_s
        copies = [Source(source.kind, copy) for source, copy in read_copies(template).items()]
        followed = (*config_history.list_sources(workload), *copies)
        watches.follow(key, namespace, [(CONFIG_RESOURCES[each.kind], each.name) for each in followed])
        observed = await _observe(context.client, resource, workload)
        return config_history.plan(resource, workload, observed, now_s - since_s)

    def keys_of_revision(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the workload of a new or deleted revision that names copies. At a start, all revisions are new."""
        if old is not None and new is not None:
            return ()
        revision = new or old or {}
        owner = controller_of(revision)
        if owner is None or owner["kind"] not in workloads or COPIES not in annotations_of(read_template(revision)):
            return ()
        return (f"{owner['kind']}/{objects.namespace(revision)}/{owner['name']}",)

    triggers = (
        *(Trigger(informer, _keys_of_workload) for informer in workloads.values()),
        *(Trigger(context.informer(resource), keys_of_revision) for resource in (REPLICA_SETS, CONTROLLER_REVISIONS)),
    )
    return Controller("config-history-controller", plan, triggers, retry_after_s=RETRY_S, background=watches.run)


def _keys_of_workload(old: Object | None, new: Object | None) -> Iterable[str]:
    """Returns the key if the annotation or the template of a workload with a history has changed."""
    versions = [obj for obj in (old, new) if obj is not None]
    if not any(map(is_involved, versions)):
        return ()
    if old and new and (has_history(old), read_template(old)) == (has_history(new), read_template(new)):
        return ()
    return (f"{versions[0]['kind']}/{key_of(versions[0])}",)


async def _observe(client: Client, resource: Resource, workload: Object) -> config_history.Observed:
    """Raises ApiError or TransportError."""
    namespace = objects.namespace(workload)

    async def read_all(listed: Resource, selector: str) -> list[Object]:
        items = (await client.list(listed, namespace, label_selector=selector))["items"]
        return [{**item, "kind": listed.kind} for item in items]

    originals = {}
    for source in config_history.list_sources(workload):
        with suppress(NotFound):
            originals[source] = await client.get(CONFIG_RESOURCES[source.kind], source.name, namespace)
    label = f"{COPY_FOR}={objects.uid(workload)}"
    copies = [copy for each in CONFIG_RESOURCES.values() for copy in await read_all(each, label)]
    selector = format_selector(objects.selector(workload))
    revisions = await read_all(config_history.get_revision_resource(resource), selector)
    return config_history.Observed(originals, copies, revisions)
