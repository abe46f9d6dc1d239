"""Brings the cluster to the entries of `manifests`.

    record what the entries contain ─► apply each entry, in order ─► remove what has left, in reverse ─► record
    ─► wait for the workloads and claims

`updates` changes the objects of files, and `releases` runs Helm. Both leave the data that `removal` protects. Without
`prune`, nothing is deleted, so the entries end before the first one that must replace an object.

The *record* is a ConfigMap that lists everything that any deployment has applied. It is written first, so a killed
deployment leaves no object that the next one does not know. It also has a fingerprint of each workload that a
deployment has seen ready. The next one waits for all others: those that it changes, and those that have failed before.
"""

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import astuple, dataclass, replace
from functools import partial
from itertools import groupby
from pathlib import Path

from k8sfromscratch.api.objects import annotations_of, is_deleting, spec_of
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.apply import apply, retry_conflicts
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.nodes import MANIFESTS_RECORD
from k8sfromscratch.machine_tool.waiting import repeat, wait_until
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.manifests import bulk, releases, updates, waiting
from k8sfromscratch.provisioning.manifests.chart_values import check_values
from k8sfromscratch.provisioning.manifests.objects import (
    DEFINITION,
    MANAGER,
    RELEASE,
    Reference,
    index_objects,
    read_source,
    refer_to,
)
from k8sfromscratch.provisioning.manifests.removal import VOLUMES, Removal
from k8sfromscratch.provisioning.model.sections.manifests import Source

RECORD = Reference("", "ConfigMap", "kube-system", MANIFESTS_RECORD)
POLL_S = 0.25
UNKNOWN_KIND_S = 30
"""Longest wait for a kind or a namespace that an operator of an earlier entry may create. A typo fails after it."""
GONE = "it does not exist"
READY = "ready"
"""The key of the record with the fingerprints."""


@dataclass(frozen=True)
class Change:
    """`action` is `create`, `update`, `replace`, `delete`, or `forget` for an object that leaves the record and stays."""

    action: str
    subject: Reference
    reason: str = ""

    @property
    def needs_prune(self) -> bool:
        return self.action in ("replace", "delete")


def list_contents(api: Api | None, sources: Sequence[Source]) -> list[Reference]:
    """Returns the objects and releases of the entries. Raises ProvisioningError if an entry is invalid."""
    found: dict[Reference, str] = {}
    for source in sources:
        try:
            if source.chart:
                check_values(source)
                references = [releases.refer_to_release(source)]
            else:
                with api.discovering_once() if api else nullcontext():
                    references = [refer_to(api, manifest) for manifest in read_source(source)]
        except ProvisioningError as error:
            raise CommandFailed(f"{source.location}: {error}", code=Code.MANIFEST_INVALID) from error
        for reference in references:
            if reference in found:
                raise CommandFailed(
                    f"{reference} is in {found[reference]} and again in {source.location}: remove one",
                    code=Code.MANIFEST_INVALID,
                )
            found[reference] = source.location
    return list(found)


class Manifests:
    """The entries and one cluster. Methods raise ProvisioningError, ApiFailure and OSError."""

    def __init__(self, kubeconfig: Path, sources: Sequence[Source]) -> None:
        self._api = Api(kubeconfig)
        self._kubeconfig = kubeconfig
        self._sources = sources
        self.deleted: list[Reference] = []
        """The objects and releases that `apply` has deleted, also those that Helm has deleted for it."""

    def plan(self, *, replaces: bool = True) -> list[Change]:
        """Returns the changes of `apply` with `prune`. Changes nothing.

        Without `replaces`, it omits the changes that wait for a replacement.
        """
        recorded = self.read_record()
        changes: list[Change] = []
        is_waiting = False
        for source in self._sources:
            found = list(self._plan_entry(source))
            is_waiting |= not replaces and any(change.needs_prune for change in found)
            changes += [change for change in found if change.needs_prune or not is_waiting]
        known = {*recorded, *(change.subject for change in changes)}
        adopted = [reference for reference in list_contents(self._api, self._sources) if reference not in known]
        changes += [Change("update", reference, "the file now manages it") for reference in adopted if not is_waiting]
        return [*changes, *self._plan_removal()[1]]

    def apply(self, *, prune: bool) -> list[Change]:
        """Returns what has left the file. Without `prune`, that stays in the cluster and in the record.

        Without `prune`, it also returns the replacements at which the entries have ended.
        """
        self._write_record([*self.read_record(), *list_contents(self._api, self._sources)])
        blocking = self._apply_entries(prune=prune)
        removal, changes = self._plan_removal()
        deletions = [change.subject for change in changes if change.action == "delete"]
        if prune:
            for reference in deletions:
                self._delete(reference, removal)
        self._write_record([*([] if prune else reversed(deletions)), *list_contents(self._api, self._sources)])
        if not blocking:  # otherwise, workloads may lack what the remaining entries contain
            self.wait()
        return [*blocking, *changes]

    def wait(self) -> None:
        """Waits for the claims, and for the workloads that no deployment has seen ready in their present form.

        Entries with `wait: true` must be ready in each deployment.
        """
        for source in self._sources:
            self._wait_for_entry(source)
        limits_s: dict[Reference, int] = {}
        for source in self._sources:
            if source.wait is None:
                limits_s |= self._list_awaited(source)
        record = self._api.get(RECORD.build_stub())
        proven = set(record["data"].get(READY, "").split()) if record else set()
        ready = waiting.wait_until_ready(self._api, limits_s, proven)
        if ready != proven:
            patch = {"data": {READY: " ".join(sorted(ready))}}
            self._api.request("PATCH", str(self._api.locate(RECORD.build_stub())), patch)

    # -- entries

    def _list_objects(self, source: Source) -> dict[Reference, Object]:
        """Returns the objects of a file, or the installed ones of a chart."""
        if source.chart:
            return releases.read_installed(self._api, releases.refer_to_release(source))
        with self._api.discovering_once():
            return index_objects(self._api, read_source(source))

    def _plan_entry(self, source: Source) -> Iterator[Change]:
        if not source.chart:
            objects = self._list_objects(source)
            with self._api.discovering_once():
                read = bulk.read_ahead(self._api, objects.values())
                compared = {reference: updates.compare(self._api, objects[reference], read) for reference in objects}
            yield from (Change(update.action, subject, update.reason) for subject, update in compared.items() if update)
        elif found := releases.find_change(self._api, self._kubeconfig, source):
            action, reason = found
            yield Change(action, releases.refer_to_release(source), reason)

    def _apply_entries(self, *, prune: bool) -> list[Change]:
        """Returns the changes that need `prune`, if they keep an entry from being applied."""
        for source in self._sources:
            try:
                self._create_namespace(source)
                changes = list(self._plan_entry(source))
                if not prune and (blocking := [change for change in changes if change.needs_prune]):
                    return blocking
                if source.chart:
                    self._apply_chart(source, is_changed=bool(changes))
                else:
                    self._apply_file(source, {change.subject: change.action for change in changes}, prune)
            except (ApiFailure, ProvisioningError) as error:
                raise CommandFailed(f"{source.location}: {error}") from error
        return []

    def _create_namespace(self, source: Source) -> None:
        namespace = Reference("", "Namespace", "", source.namespace).build_stub()
        if self._api.get(namespace) is None:
            self._api.request("POST", "/api/v1/namespaces", namespace)

    def _apply_file(self, source: Source, actions: dict[Reference, str], prune: bool) -> None:
        """Keeps the order of the objects, except among many new ones of the same kind."""
        objects = self._list_objects(source)
        for (_, action), references in groupby(objects, lambda reference: (reference.kind, actions.get(reference))):
            manifests = [objects[reference] for reference in references]
            remaining = bulk.create(partial(Api, self._kubeconfig), manifests) if action == "create" else manifests
            for manifest in remaining if action else ():
                self._write(manifest, source, prune)
            self._wait_for_definitions(manifests, source)
        self._wait_for_entry(source)

    def _apply_chart(self, source: Source, *, is_changed: bool) -> None:
        if is_changed:
            self._protect_data(source)
            before = {
                reference: live
                for reference, manifest in self._list_objects(source).items()
                if (live := self._api.get(manifest))
            }
            try:
                releases.install(self._api, self._kubeconfig, source)
            except CommandFailed as error:
                raise self._add_causes(error, source) from error
            after = self._list_objects(source)
            self._note_deletions(live for reference, live in before.items() if reference not in after)
        self._wait_for_definitions(list(self._list_objects(source).values()), source)

    def _note_deletions(self, objects: Iterable[Object]) -> None:
        for earlier in objects:
            if (live := self._api.get(earlier)) is None or is_deleting(live):
                self.deleted.append(refer_to(self._api, earlier))

    def _add_causes(self, error: CommandFailed, source: Source) -> CommandFailed:
        """With `wait: true`, helm itself waits for a release before its last hooks. Its message names no cause."""
        if source.wait:
            try:
                waiting.wait_until_ready(self._api, dict.fromkeys(self._list_awaited(source), 0))
            except CommandFailed as causes:
                return CommandFailed(f"{error}\n{causes}")
        return CommandFailed(str(error))

    def _wait_for_entry(self, source: Source) -> None:
        if source.wait:
            waiting.wait_until_ready(self._api, self._list_awaited(source))

    def _list_awaited(self, source: Source) -> dict[Reference, int]:
        """Returns the workloads and claims of an entry, each with its time limit."""
        return dict.fromkeys(filter(waiting.is_awaited, self._list_objects(source)), source.timeout_s)

    def _write(self, manifest: Object, source: Source, prune: bool) -> None:
        """Repeats the request while a webhook or an API that an earlier entry has installed is still starting."""
        reference = refer_to(self._api, manifest)
        for attempt in repeat(source.timeout_s, POLL_S):
            limit_s = source.timeout_s
            try:
                written = retry_conflicts(partial(updates.write, self._api, manifest, may_replace=prune))
                if written is None:
                    limit_s = min(limit_s, UNKNOWN_KIND_S)
                    is_known = self._api.collection(manifest) is not None
                    missing = (
                        f"namespace {reference.namespace}" if is_known else f"such kind in {manifest['apiVersion']}"
                    )
                    problem = f"the cluster has no {missing}: correct it, or create it in an earlier entry"
                elif "deletionTimestamp" in written["metadata"]:
                    problem = "it is being deleted"
                else:
                    return
            except ApiFailure as error:
                problem = str(error)
                if not (error.code in (409, 429, 503, 504) or "failed calling webhook" in problem):
                    limit_s = 0
            if attempt.is_last or attempt.waited_s >= limit_s:
                raise CommandFailed(f"{reference}: {problem}", code=Code.MANIFEST_REJECTED)

    def _wait_for_definitions(self, objects: Sequence[Object], source: Source) -> None:
        for manifest in objects:
            if manifest["kind"] == DEFINITION:
                spec = manifest["spec"]
                served = [version["name"] for version in spec["versions"] if version.get("served")]
                for version in served:
                    stub = Reference(spec["group"], spec["names"]["kind"], "", "", version).build_stub()
                    if not wait_until(partial(self._api.collection, stub), source.timeout_s, POLL_S):
                        problem = f"the apiserver does not serve {stub['kind']} in {stub['apiVersion']}"
                        raise CommandFailed(f"after {source.timeout_s} s, {problem}", code=Code.MANIFEST_TIMEOUT)

    def _protect_data(self, source: Source) -> None:
        """An upgrade deletes the objects that the chart no longer has, unless they have Helm's annotation."""
        shared = {
            reference for other in self._sources if other is not source for reference in self._list_objects(other)
        }
        removal = Removal(self._api, (), ())
        for reference, manifest in self._list_objects(source).items():
            must_stay = (
                reference in shared or reference.kind in (*VOLUMES, "Namespace") or removal.owns_claims(reference)
            )
            live = self._api.get(manifest) if must_stay or reference.kind == DEFINITION else None
            # Listing a definition's objects can need a conversion webhook that only this upgrade repairs.
            if live and (must_stay or _has_conversion_webhook(live) or removal.find_reason_to_stay(live)):
                self._set_policy(live, "keep")

    def _set_policy(self, live: Object, policy: str | None) -> None:
        if annotations_of(live).get(releases.POLICY) != policy:
            patch = {"metadata": {"annotations": {releases.POLICY: policy}}}
            self._api.request("PATCH", str(self._api.locate(live)), patch)

    # -- what has left the file

    def _plan_removal(self) -> tuple[Removal, list[Change]]:
        wanted = set(list_contents(self._api, self._sources))
        leaving = [reference for reference in reversed(self.read_record()) if reference not in wanted]
        for source in self._sources:
            if leaving and source.chart:
                installed = self._list_objects(source)
                wanted.update(installed or index_objects(self._api, releases.render_without_cluster(source) or ()))
        parts = [releases.read_installed(self._api, reference) for reference in leaving if reference.kind == RELEASE]
        removal = Removal(self._api, wanted, set(leaving).union(*parts) - wanted)
        changes = []
        for reference in leaving:
            if reference.kind == RELEASE:
                reason = None if releases.read_revision(self._api, reference) else GONE
            else:
                live = self._api.get(reference.build_stub())
                reason = removal.find_reason_to_stay(live) if live else GONE
            changes.append(Change("forget", reference, reason) if reason else Change("delete", reference))
        return removal, changes

    def _delete(self, reference: Reference, removal: Removal) -> None:
        if reference.kind != RELEASE:
            updates.delete(self._api, reference.build_stub())
        elif revision := releases.read_revision(self._api, reference):
            installed = releases.read_installed(self._api, reference).values()
            found = [(manifest, live) for manifest in installed if (live := self._api.get(manifest))]
            staying = [live for _, live in found if removal.find_reason_to_stay(live)]
            for manifest, live in found if staying else ():
                self._set_policy(live, "keep" if live in staying else annotations_of(manifest).get(releases.POLICY))
            removal.release_claims(live for _, live in found if live not in staying)
            releases.uninstall(self._kubeconfig, revision, updates.REMOVAL_S, keeps_objects=bool(staying))
            self._note_deletions(live for _, live in found)
        self.deleted.append(reference)

    # -- the record

    def read_record(self) -> list[Reference]:
        record = self._api.get(RECORD.build_stub())
        return [self._refresh(Reference(*fields)) for fields in json.loads(record["data"]["objects"])] if record else []

    def _refresh(self, reference: Reference) -> Reference:
        """Returns the reference as the cluster would name it now: its definition may be newer than the record."""
        if reference.kind == RELEASE:
            return reference
        if reference.group and self._api.collection(reference.build_stub()) is None:
            versions = (self._api.request("GET", f"/apis/{reference.group}") or {}).get("versions", [])
            others = (replace(reference, version=version["version"]) for version in versions)
            reference = next((other for other in others if self._api.collection(other.build_stub())), reference)
        return refer_to(self._api, reference.build_stub())

    def _write_record(self, references: Sequence[Reference]) -> None:
        if references:
            text = json.dumps([astuple(reference) for reference in dict.fromkeys(references)], separators=(",", ":"))
            apply(self._api, RECORD.build_stub() | {"data": {"objects": text}}, MANAGER)
        else:
            self._api.request("DELETE", str(self._api.locate(RECORD.build_stub())))


def _has_conversion_webhook(live: Object) -> bool:
    return "webhook" in spec_of(live).get("conversion", {})
