"""The operations on a running cluster that tests need most. Other clients use `kubeconfig`."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractContextManager, AsyncExitStack, asynccontextmanager, suppress
from datetime import datetime, timedelta
from pathlib import Path
from typing import Literal, get_args

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.errors import Forbidden, Gone, NotFound
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, NODES, RESOURCES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client.resources import Resources
from k8sfromscratch.components.kubelet.simulated.decisions.faults import Faults
from k8sfromscratch.embedded.python_api.errors import NotInTime, UnknownResource
from k8sfromscratch.embedded.python_api.manifests import Manifest, read_manifest
from k8sfromscratch.embedded.python_api.report import describe_namespace, describe_object
from k8sfromscratch.embedded.python_api.webhooks import Handlers, serve_handlers
from k8sfromscratch.embedded.running import Running

FIELD_MANAGER = "kfs"
CRD_READY_S = 30.0
ACCOUNT_READY_S = 120.0
"""On a slow machine, the controllers start long after the apiserver."""
_NO_DEFAULT_ACCOUNT = 'serviceaccount "default" not found'
_BUILT_IN = frozenset(resource.group_resource for resource in RESOURCES)

PatchType = Literal["merge", "strategic", "json"]
Condition = str | Callable[[Object], bool]


class AsyncCluster:
    """A running cluster. `async with Cluster()` returns it."""

    def __init__(self, running: Running) -> None:
        self._running = running
        self.server: str = running.server
        """The URL of the apiserver."""
        self.kubeconfig: Path = running.kubeconfig
        """The path of a kubeconfig for the administrator."""
        self._client = running.client
        self._resources = Resources(running.client, UnknownResource)

    async def apply(self, manifest: Manifest, *, namespace: str = "default") -> list[Object]:
        """Creates or updates objects by server-side apply. Returns them as the apiserver stored them.

        `manifest` is the path of a file or folder, YAML or JSON text, a dict, or an iterable of dicts. `namespace` is
        for objects that name none. Objects with `generateName` are always created. After a CustomResourceDefinition,
        `apply` waits until its resource is served, so that the next object may use it. A pod waits for the default
        service account of a new namespace. The `status` of an object is written too.
        Raises ApiError, UnknownResource, OSError and ValueError.
        """
        return [await self._apply(obj, namespace) for obj in read_manifest(manifest)]

    async def get(self, target: str, *, namespace: str = "default") -> Object:
        """Returns the object with the name `target`, for example `deployment/web`. Raises NotFound.

        A resource can have a version, as for kubectl: `boats.v1beta1.example.com/ada`. This works in all methods.
        """
        resource, name = await self._resolve(target)
        return await self._client.get(resource, name, _scope(resource, namespace))

    async def list(self, resource: str, *, namespace: str | None = "default", selector: str = "") -> "list[Object]":
        """Returns the objects of a resource, for example `pods`. `namespace=None` means all namespaces."""
        found = await self._resources.by_name(resource)
        items: list[Object] = (await self._client.list(found, namespace, label_selector=selector))["items"]
        return items

    async def patch(
        self,
        target: str,
        patch: Object | Sequence[Object],
        *,
        namespace: str = "default",
        patch_type: PatchType = "merge",
        subresource: str | None = None,
    ) -> Object:
        """Changes some fields of an object, or of a subresource such as `scale`. Returns the result.

        `patch_type` is `merge`, `strategic` or `json`, as for kubectl. Raises ApiError, also for an unknown field.
        Raises ValueError if the patch changes a status that the apiserver would ignore; use `patch_status` for it.
        """
        if patch_type not in get_args(PatchType):
            raise ValueError(f"patch_type must be one of {', '.join(get_args(PatchType))}, not {patch_type!r}")
        _check_shape(patch, patch_type)
        resource, name = await self._resolve(target)
        if subresource is None and "status" in resource.subresources and _has_status(patch):
            raise ValueError(f"the apiserver ignores the status in a patch of {target}; use `patch_status`")
        scope = _scope(resource, namespace)
        return await self._client.patch(
            resource,
            name,
            patch,
            scope,
            patch_type=patch_type,
            subresource=subresource,
            field_manager=FIELD_MANAGER,
            is_strict=True,
        )

    async def patch_status(self, target: str, status: Object, *, namespace: str = "default") -> Object:
        """Merges `status` into the status of an object, and returns the object. Raises ApiError.

        A list replaces the whole list, and None removes a field. The cluster's controllers and nodes write their own
        fields again.
        """
        resource, _ = await self._resolve(target)
        subresource = "status" if "status" in resource.subresources else None
        return await self.patch(target, {"status": status}, namespace=namespace, subresource=subresource)

    async def delete(self, target: str, *, namespace: str = "default") -> None:
        """Starts the deletion of an object and its dependents, like kubectl. Raises NotFound.

        `wait_for(target, "deleted")` waits for its end.
        """
        resource, name = await self._resolve(target)
        await self._client.delete(resource, name, _scope(resource, namespace), propagation_policy="Background")

    async def wait_for(
        self, target: str, condition: Condition = "exists", *, namespace: str = "default", timeout_s: float = 30.0
    ) -> Object:
        """Waits until an object, for example `pod/web-0`, is in a state. Returns the object in that state.

        `condition` is the type of a status condition that must be True (`Ready`, `Available`, `Complete`), such a type
        with another status (`Ready=False`), `exists`, `deleted`, or a function that receives the object and returns a
        bool. For `deleted`, returns the object's last state, or an empty dict if it did not exist.
        Raises NotInTime, whose text shows the object's conditions and events.
        """
        __tracebackhide__ = True  # pytest shows the test's line and the error, without our frames
        resource, name = await self._resolve(target)
        scope = _scope(resource, namespace)
        try:
            async with asyncio.timeout(timeout_s):
                return await self._watched(resource, name, scope, _predicate(condition))
        except TimeoutError:
            state = await describe_object(self._client, resource, name, scope)
            wanted = condition if isinstance(condition, str) else "in the expected state"
            problem = "does not exist" if condition == "exists" else f"is not {wanted}"
            raise NotInTime(f"{target} {problem} after {timeout_s:g} s\n{state}") from None

    async def describe(self, namespace: str = "default") -> str:
        """Returns text with all objects in a namespace, their conditions, and its events."""
        resources = await self._resources.list_watchable()
        by_kind = sorted(resources.values(), key=lambda resource: resource.kind)
        return await describe_namespace(self._client, by_kind, namespace)

    async def advance(self, *, days: float = 0, hours: float = 0, minutes: float = 0, seconds: float = 0) -> datetime:
        """Advances the cluster's clock, as if the time had passed. Returns its new time.

        Everything that is due meanwhile happens in its order and is done when `advance` returns: CronJobs run, Jobs and
        pods reach their time limits, tokens and leases expire. Time limits of connections are not affected. The clocks of
        your programs are not affected either, so they may see timestamps in the future.
        """
        duration = timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds)
        if duration < timedelta(0):
            raise ValueError("the clock of a cluster cannot go back")
        await self._running.advance(duration.total_seconds())
        return self._running.clock.now()

    async def disconnect_node(self, name: str) -> None:
        """Disconnects a node from the apiserver. Its pods continue to run, but it reports nothing.

        As in a real cluster, the node is not ready after 50 s, and its pods are evicted 5 minutes later. `advance` skips
        these waits. If the Node is deleted and created again, it is connected. Raises NotFound.
        """
        await self._client.get(NODES, name)
        self._running.disconnected.add(name)

    async def reconnect_node(self, name: str) -> None:
        """Ends `disconnect_node`. The node reports its state immediately."""
        self._running.disconnected.remove(name)

    def inject(self, faults: Faults) -> AbstractContextManager[None]:
        """Returns a context manager that injects faults while its block runs.

        The faults affect all clients that use `kubeconfig`. The methods of this class and the cluster's own components
        are not affected. If the block raises, the report shows the seed and the latest faults.
        """
        return self._running.injector.inject(faults)

    @asynccontextmanager
    async def serve_webhook(self, manifest: Manifest, handlers: Handlers) -> AsyncIterator[None]:
        """Returns a context manager that serves Python functions as webhooks while its block runs.

        `manifest` contains webhook configurations, or CustomResourceDefinitions with a conversion webhook. They are
        applied with the URL and the certificate of a new HTTPS server, and deleted after the block. `handlers` is one
        function, or a dict with a function for each path of the manifest. A function receives an AdmissionReview or
        a ConversionReview as a dict, and returns the review with its `response`. It can be asynchronous. If it raises,
        the error is logged and the call of the webhook fails. The objects of a CustomResourceDefinition are deleted
        with it, even if they have finalizers. Raises ApiError and ValueError.
        """
        host = await self._find_own_address()
        async with serve_handlers(read_manifest(manifest), handlers, host) as objects, AsyncExitStack() as stack:
            for obj in objects:
                (stored,) = await self.apply(obj)
                target = f"{stored['kind']}/{stored['metadata']['name']}"
                stack.push_async_callback(self._remove, target)
                await self.wait_for(target)  # the apiserver's cache has it afterwards
            yield

    async def _find_own_address(self) -> str:
        """Returns the address at which the apiserver reaches this process."""
        return "127.0.0.1"

    async def _remove(self, target: str) -> None:
        with suppress(NotFound):
            obj = await self.get(target)
            is_definition = obj["kind"] == CUSTOM_RESOURCE_DEFINITIONS.kind
            if is_definition:  # otherwise the apiserver finds objects, and waits seconds before it checks again
                await self._remove_objects(obj)
            await self.delete(target)
            if is_definition:  # an operator can have created objects meanwhile
                await self._remove_objects(obj)
        await self.wait_for(target, "deleted")

    async def _remove_objects(self, definition: Object) -> None:
        """Deletes all objects of a CustomResourceDefinition, and then removes their finalizers.

        In this order, an operator that still runs cannot add a finalizer again.
        """
        resource, objects = _read_resource(definition), []
        with suppress(NotFound):  # the definition is deleted, or serves no version
            objects = (await self._client.list(resource, None))["items"]
        for obj in objects:
            name, namespace = obj["metadata"]["name"], obj["metadata"].get("namespace")
            with suppress(NotFound):
                remaining = await self._client.delete(resource, name, namespace)
                if metadata_of(remaining).get("finalizers"):
                    await self._client.patch(resource, name, {"metadata": {"finalizers": None}}, namespace)

    async def _apply(self, obj: Object, namespace: str) -> Object:
        resource = await self._resources.by_kind(str(obj["apiVersion"]), str(obj["kind"]))
        metadata = dict(metadata_of(obj))
        if resource.namespaced:
            metadata.setdefault("namespace", namespace)
        obj = {**obj, "metadata": metadata}
        try:
            return await self._write(resource, obj)
        except Forbidden as error:
            if _NO_DEFAULT_ACCOUNT not in str(error):
                raise
        await self.wait_for("serviceaccounts/default", namespace=metadata["namespace"], timeout_s=ACCOUNT_READY_S)
        return await self._write(resource, obj)

    async def _write(self, resource: Resource, obj: Object) -> Object:
        metadata = obj["metadata"]
        if not metadata.get("name") and metadata.get("generateName"):
            stored = await self._client.create(resource, obj)
        elif metadata.get("name"):
            stored = await self._client.apply(resource, obj, field_manager=FIELD_MANAGER, force=True)
        else:
            raise ValueError(f"an object of the kind {obj['kind']} has no metadata.name")
        name = stored["metadata"]["name"]
        if status := _read_status(resource, obj):
            identity = {"name": name, "namespace": stored["metadata"].get("namespace")}
            body = {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "metadata": identity, "status": status}
            stored = await self._client.apply(
                resource, body, field_manager=FIELD_MANAGER, force=True, subresource="status"
            )
        if resource.group_resource == CUSTOM_RESOURCE_DEFINITIONS.group_resource:
            stored = await self.wait_for(f"{resource.group_resource}/{name}", "Established", timeout_s=CRD_READY_S)
            await self._resources.all()  # the definition can replace one with other versions or subresources
        return stored

    async def _resolve(self, target: str) -> tuple[Resource, str]:
        kind, slash, name = target.partition("/")
        if not slash or not kind or not name:
            raise ValueError(f"{target!r} must have the form RESOURCE/NAME, for example deployment/web")
        return await self._resources.by_name(kind), name

    async def _watched(
        self, resource: Resource, name: str, namespace: str | None, holds: Callable[[Object | None], bool]
    ) -> Object:
        selector = f"metadata.name={name}"
        last: Object = {}
        while True:
            await asyncio.sleep(0)  # if the cluster has ended, watches end at once, and this task must be canceled
            listed = await self._client.list(resource, namespace, field_selector=selector)
            present = listed["items"][0] if listed["items"] else None
            if holds(present):
                return present or last
            last = present or last
            version = listed["metadata"]["resourceVersion"]
            try:
                events = self._client.watch(resource, namespace, resource_version=version, field_selector=selector)
                async for event in events:
                    if event.type != "BOOKMARK":
                        last = event.object
                        if holds(None if event.type == "DELETED" else event.object):
                            return event.object
            except Gone:
                continue


def _scope(resource: Resource, namespace: str) -> str | None:
    return namespace if resource.namespaced else None


def _read_resource(definition: Object) -> Resource:
    """Returns the resource of a CustomResourceDefinition. Prefers the stored version, which needs no conversion."""
    spec = definition["spec"]
    version = max(spec["versions"], key=lambda each: (each["served"], each["storage"]))
    return Resource(
        group=spec["group"],
        version=version["name"],
        kind=spec["names"]["kind"],
        plural=spec["names"]["plural"],
        namespaced=spec["scope"] == "Namespaced",
    )


def _read_status(resource: Resource, obj: Object) -> Object | None:
    """Returns the status of a manifest, if it needs a request to the subresource."""
    status: Object | None = obj.get("status")
    if "status" not in resource.subresources or not status:
        return None
    if resource.group_resource in _BUILT_IN and _is_blank(status):
        return None
    if resource.group_resource == NODES.group_resource and status.get("capacity"):
        return {**status, "allocatable": status["capacity"] | (status.get("allocatable") or {})}
    return status


def _is_blank(value: object) -> bool:
    """Returns whether a value has only empty fields. Generators such as controller-gen write such a status."""
    return all(map(_is_blank, value.values())) if isinstance(value, Mapping) else not value


def _check_shape(patch: object, patch_type: PatchType) -> None:
    if patch_type == "json":
        if not isinstance(patch, list | tuple) or not all(isinstance(step, Mapping) for step in patch):
            raise ValueError(f"a patch of the type json must be a list of dicts, not {patch!r}")
    elif not isinstance(patch, Mapping):
        raise ValueError(f'a patch must be a dict, or a list with patch_type="json", not {patch!r}')


def _has_status(patch: Object | Sequence[Object]) -> bool:
    if isinstance(patch, Mapping):
        return "status" in patch
    return any(step.get("op") != "test" and f"{step.get('path')}/".startswith("/status/") for step in patch)


def _predicate(condition: Condition) -> Callable[[Object | None], bool]:
    """Returns a function that decides whether an object meets the condition. Its argument is None without an object."""
    if callable(condition):
        return lambda obj: obj is not None and condition(obj)
    if condition == "exists":
        return lambda obj: obj is not None
    if condition == "deleted":
        return lambda obj: obj is None
    kind, _, status = condition.partition("=")
    return lambda obj: obj is not None and (condition_of(obj, kind) or {}).get("status") == (status or "True")
