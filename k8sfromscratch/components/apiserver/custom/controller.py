"""Writes the conditions of CustomResourceDefinitions, and deletes the objects of deleted definitions.

    new definition        sets the conditions NamesAccepted and Established (`decisions.names`)
    deleted definition    sets the condition Terminating, deletes all objects, then removes the finalizer

Each apiserver runs this controller. They do not conflict, because each writes a status only if it differs.
"""

import logging
from collections.abc import Awaitable, Callable
from typing import Any

from k8sfromscratch.api import errors
from k8sfromscratch.api.conditions import condition_of, conditions_of, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.custom.definitions import CustomDefinitions
from k8sfromscratch.components.apiserver.decisions import names
from k8sfromscratch.components.apiserver.decisions.condition_types import TERMINATING
from k8sfromscratch.components.apiserver.decisions.deletion import CUSTOM_CLEANUP, DeleteOptions
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.info import parse
from k8sfromscratch.components.apiserver.requests.negotiation import Output
from k8sfromscratch.components.apiserver.store.catalog import Served
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.objects import Delete, Outcome, Write
from k8sfromscratch.components.apiserver.store.scope import Scope, WholeStore
from k8sfromscratch.core.identity.access import LOOPBACK

log = logging.getLogger(__name__)


# The time between checks while the objects of a definition are being deleted. They can have finalizers of their own.
_CLEANUP_PERIOD_S = 5.0
_RETRY_S = 1.0
_QUIET_S = 60.0

Group = dict[str, Entry]
"""The definitions of one API group by name."""

DeleteObject = Callable[[Call, str, DeleteOptions], Awaitable[Outcome]]


class CustomController:
    def __init__(
        self, whole: WholeStore, feed: Feed, delete: DeleteObject, definitions: CustomDefinitions, env: Env
    ) -> None:
        self._served = whole.catalog.get(CUSTOM_RESOURCE_DEFINITIONS)
        self._whole, self._store = whole, whole.store
        self._feed = feed
        self._delete_object = delete
        self._definitions = definitions
        self._env = env

    async def run(self) -> None:
        """Reconciles all definitions of changed groups, until it is canceled.

        The names of a definition depend only on the other definitions of its group.
        """
        cache = self._served.cache
        settled: dict[str, Group] = {}
        while True:
            seen, wait_s = cache.changes, _QUIET_S
            groups: dict[str, Group] = {}
            for entry in cache.entries():
                groups.setdefault(entry.key.partition(".")[2], {})[entry.key] = entry
            for name, group in groups.items():
                if settled.get(name) != group:
                    group_wait_s = await self._reconcile_group(group)
                    if group_wait_s is None:
                        settled[name] = group
                    else:
                        settled.pop(name, None)
                        wait_s = min(wait_s, group_wait_s)
            settled = {name: group for name, group in settled.items() if name in groups}
            if cache.changes == seen:
                await cache.wait_for_change(wait_s)

    async def _reconcile_group(self, group: Group) -> float | None:
        """Reconciles the definitions of a group. Returns after how many seconds it must do so again, if at all."""
        wait_s: float | None = None
        for entry in group.values():
            try:
                if not await self._reconcile(entry, group):
                    wait_s = wait_s or _CLEANUP_PERIOD_S
            except errors.ApiError as error:
                log.warning("CustomResourceDefinition %s: %s", entry.key, error.message)
                wait_s = _RETRY_S
            except Exception:
                # An error in one definition must not prevent the reconciliation of the others.
                log.exception("CustomResourceDefinition %s cannot be reconciled", entry.key)
                wait_s = wait_s or _CLEANUP_PERIOD_S
        return wait_s

    async def _reconcile(self, entry: Entry, group: Group) -> bool:
        """Updates the status of a definition. Deletes the objects of a deleted one.

        Returns false if the definition still has objects, so that it must be checked again soon.
        """
        definition = entry.shared()
        if not is_deleting(definition):
            await self._accept_names(entry.key, definition, group)
            return True
        if CUSTOM_CLEANUP not in (definition["metadata"].get("finalizers") or ()):
            return True
        return await self._clean_up(entry.key)

    async def _accept_names(self, name: str, definition: Object, group: Group) -> None:
        now = format_time(self._env.clock.now())
        cache = self._served.cache
        others = [entry.shared() for key in group if key != name and (entry := cache.get(key)) is not None]
        if names.build_status(definition, others, now) == definition.get("status"):
            return

        async def step(old: Object | None) -> Write | Delete:
            if old is None:
                raise errors.not_found("customresourcedefinitions", name, "apiextensions.k8s.io")
            return Write({**old, "status": names.build_status(old, others, now)})

        await self._ignore_missing(self._store.update(self._served, name, step))
        # The next definition of the group must not accept the same names.
        await self._feed.caught_up()

    # Deletion

    async def _clean_up(self, name: str) -> bool:
        storage = self._definitions.find_storage(name)
        if storage is not None:
            await self._write_condition(
                name,
                names.build_condition(
                    TERMINATING, True, "InstanceDeletionInProgress", "CustomResource deletion is in progress"
                ),
            )
            # Other apiservers accept new objects until they have read the condition. After this, the cache contains them.
            await self._feed.caught_up()
            await self._feed.wait_until_filled(storage.directory)
            storage = self._definitions.find_storage(name) or storage
            for entry in list(storage.cache.entries()):
                await self._delete(storage, entry)
            await self._feed.caught_up()
            if len(storage.cache) or storage.cache.is_ended:
                return False
        await self._write_condition(
            name,
            names.build_condition(TERMINATING, False, "InstanceDeletionCompleted", "removed all instances"),
            done=True,
        )
        return True

    async def _delete(self, storage: Served, entry: Entry) -> None:
        if is_deleting(entry.shared()):
            return
        namespace, _, name = entry.key.rpartition("/")
        request = Request("DELETE", storage.resource.path(namespace, name))
        call = Call(request, parse(request), LOOPBACK, storage, Scope(self._whole, storage, namespace, name), Output())
        await self._ignore_missing(
            self._delete_object(call, entry.key, DeleteOptions(uid=entry.shared()["metadata"]["uid"]))
        )

    async def _write_condition(self, name: str, wanted: Object, *, done: bool = False) -> None:
        """Writes a condition. Also removes the finalizer if `done` is set."""

        async def step(old: Object | None) -> Write | Delete:
            if old is None:
                raise errors.not_found("customresourcedefinitions", name, "apiextensions.k8s.io")
            before = condition_of(old, TERMINATING) or {}
            if not done and all(before.get(key) == value for key, value in wanted.items()):
                return Write(old)
            status = status_of(old)
            conditions = with_condition(
                conditions_of(old), {"lastTransitionTime": format_time(self._env.clock.now()), **wanted}
            )
            new = {**old, "status": {**status, "conditions": conditions}}
            if done:
                present = old["metadata"].get("finalizers") or ()
                finalizers = [finalizer for finalizer in present if finalizer != CUSTOM_CLEANUP]
                if not finalizers:
                    return Delete()
                new["metadata"] = {**old["metadata"], "finalizers": finalizers}
            return Write(new)

        await self._ignore_missing(self._store.update(self._served, name, step))

    @staticmethod
    async def _ignore_missing(write: Any) -> None:
        try:
            await write
        except errors.NotFound:
            pass  # Another client has deleted the object in the meantime.
