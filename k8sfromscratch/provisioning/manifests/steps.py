"""Brings the cluster to the entries of `manifests`.

    record what the entries contain ─► `moves` ─► apply each entry, in order ─► remove what has left, in reverse ─► record
    ─► wait for the workloads and claims

The result equals that of a new cluster, apart from the data that `removal` protects. `updates` changes the objects of
files, and `charts` those of releases. Without `prune`, nothing is deleted, so the entries end before the first one that
must replace an object.

The *record* is a ConfigMap that lists everything that any deployment has applied. It is written first, so a killed
deployment leaves no object that the next one does not know. It also has a fingerprint of each workload that a
deployment has seen ready. The next one waits for all others: those that it changes, and those that have failed before.
"""

import json
import time
from collections.abc import Iterator, Sequence
from dataclasses import astuple, dataclass, replace
from pathlib import Path

from k8sfromscratch.api.objects import spec_of
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.nodes import MANIFESTS_RECORD
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.manifests import releases, updates, waiting
from k8sfromscratch.provisioning.manifests.charts import Chart, Part
from k8sfromscratch.provisioning.manifests.moves import Moves
from k8sfromscratch.provisioning.manifests.objects import (
    DEFINITION,
    RELEASE,
    Reference,
    apply_object,
    index_objects,
    read_source,
    refer_to,
)
from k8sfromscratch.provisioning.manifests.removal import VOLUMES, Removal
from k8sfromscratch.provisioning.manifests.secret_keys import describe_removal
from k8sfromscratch.provisioning.manifests.updates import POLL_S, REMOVAL_S, wait_until
from k8sfromscratch.provisioning.model.sections.manifests import Source

RECORD = Reference("", "ConfigMap", "kube-system", MANIFESTS_RECORD)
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
                references = [releases.refer_to_release(source)]
            else:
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

    def plan(self, *, replaces: bool = True) -> list[Change]:
        """Returns the changes of `apply` with `prune`. Changes nothing.

        Without `replaces`, it omits the changes that wait for a replacement.
        """
        recorded = self._read_record()
        charts = self._read_charts()
        moves = Moves(self._api, self._read_files(), list(charts.values()), recorded)
        changes = _list_holders(moves)
        is_waiting = bool(changes) and not replaces
        for index, source in enumerate(self._sources):
            found = list(
                self._plan_chart(source, charts[index], moves) if source.chart else self._plan_file(source, moves)
            )
            is_waiting |= not replaces and any(change.needs_prune for change in found)
            changes += [change for change in found if change.needs_prune or not is_waiting]
        known = {*recorded, *(change.subject for change in changes)}
        adopted = [reference for reference in list_contents(self._api, self._sources) if reference not in known]
        changes += [Change("update", reference, "the file now manages it") for reference in adopted if not is_waiting]
        deleted = {change.subject for change in changes if change.action == "delete"}
        return [*changes, *(change for change in self._plan_removal(moves)[1] if change.subject not in deleted)]

    def apply(self, *, prune: bool) -> list[Change]:
        """Returns what has left the file. Without `prune`, that stays in the cluster and in the record.

        Without `prune`, it also returns the replacements at which the entries have ended.
        """
        moves = self._read_moves()
        self._write_record([*self._read_record(), *list_contents(self._api, self._sources)])
        blocking = self._apply_entries(moves, prune=prune)
        removal, changes = self._plan_removal(self._read_moves())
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

    def _read_files(self) -> dict[Reference, Object]:
        files = [source for source in self._sources if not source.chart]
        return index_objects(self._api, [manifest for source in files for manifest in read_source(source)])

    def _read_chart(self, source: Source) -> Chart:
        return Chart(self._api, self._kubeconfig, source, self._read_files())

    def _read_charts(self) -> dict[int, Chart]:
        """Returns the charts by the positions of their entries."""
        return {index: self._read_chart(source) for index, source in enumerate(self._sources) if source.chart}

    def _read_moves(self) -> Moves:
        return Moves(self._api, self._read_files(), list(self._read_charts().values()), self._read_record())

    def _plan_file(self, source: Source, moves: Moves) -> Iterator[Change]:
        for reference, manifest in index_objects(self._api, read_source(source)).items():
            if update := updates.compare(self._api, manifest, moves.hand_overs.get(reference)):
                origin = f"it leaves {moves.origins[reference]}; " if reference in moves.origins else ""
                yield Change(update.action, reference, f"{origin}{update.reason}".removesuffix("; "))

    def _plan_chart(self, source: Source, chart: Chart, moves: Moves) -> Iterator[Change]:
        action = releases.find_release_action(self._api, self._kubeconfig, source)
        parts = chart.list_parts(moves.hand_overs) if action else chart.list_arrivals()
        if action:
            yield Change(action, chart.release, chart.describe(parts) if action == "update" else "")
        for part in parts:
            if part.update and (part.update.action == "replace" or part.update.is_refused):
                yield Change(part.update.action, part.reference, part.update.reason)
            elif part.is_arriving:
                yield Change("update", part.reference, f"it now belongs only to {chart.release}")
        old_keys = releases.find_old_keys(self._api, self._kubeconfig, source, after_upgrade=action is not None)
        for secret, keys in old_keys.items():
            yield Change("update", secret, describe_removal(keys))

    def _apply_entries(self, moves: Moves, *, prune: bool) -> list[Change]:
        """Returns the changes that need `prune`, if they keep an entry from being applied."""
        holders = _list_holders(moves)
        if holders and not prune:
            return holders
        moves.hand_over()
        for holder in holders:
            updates.delete(self._api, holder.subject.build_stub())
        for source in self._sources:
            try:
                self._create_namespace(source)
                blocking = self._apply_chart(source, moves, prune) if source.chart else self._apply_file(source, prune)
            except (ApiFailure, ProvisioningError) as error:
                raise CommandFailed(f"{source.location}: {error}") from error
            if blocking:
                return blocking
        return []

    def _create_namespace(self, source: Source) -> None:
        namespace = Reference("", "Namespace", "", source.namespace).build_stub()
        if self._api.get(namespace) is None:
            self._api.request("POST", "/api/v1/namespaces", namespace)

    def _apply_file(self, source: Source, prune: bool) -> list[Change]:
        objects = index_objects(self._api, read_source(source))
        found = {reference: updates.compare(self._api, manifest) for reference, manifest in objects.items()}
        changes = [Change(update.action, reference, update.reason) for reference, update in found.items() if update]
        if not prune and (blocking := [change for change in changes if change.needs_prune]):
            return blocking
        for reference, manifest in objects.items():
            if found[reference]:
                self._write(manifest, source, prune)
            self._wait_for_definitions([manifest], source)
        self._wait_for_entry(source)
        return []

    def _apply_chart(self, source: Source, moves: Moves, prune: bool) -> list[Change]:
        if action := releases.find_release_action(self._api, self._kubeconfig, source):
            chart = self._read_chart(source)
            releases.end_interrupted(self._api, chart.release)
            if action == "update":
                self._wait_for_definitions(chart.create_definitions(), source)
            parts = chart.list_parts({})
            if not prune and (blocking := _list_replacements(parts)):
                return blocking
            self._protect_data(chart)
            # The objects of other entries matter only for a Namespace that leaves the chart.
            has_namespace = any(reference.kind == "Namespace" for reference in chart.installed)
            wanted = {*list_contents(self._api, self._sources), *moves.wanted} if has_namespace else set()
            try:
                chart.install(parts, wanted)
            except CommandFailed as error:
                raise self._add_causes(error, source) from error
        chart = self._read_chart(source)
        self._wait_for_definitions(list(chart.installed.values()), source)
        for part in chart.list_arrivals():
            chart.write(part)
        releases.remove_old_keys(self._api, self._kubeconfig, source)
        return []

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
        if source.chart:
            objects = releases.read_installed(self._api, releases.refer_to_release(source))
        else:
            objects = index_objects(self._api, read_source(source))
        return dict.fromkeys(filter(waiting.is_awaited, objects), source.timeout_s)

    def _write(self, manifest: Object, source: Source, prune: bool) -> None:
        """Repeats the request while a webhook or an API that an earlier entry has installed is still starting."""
        began_s = time.monotonic()
        reference = refer_to(self._api, manifest)
        while True:
            limit_s = source.timeout_s
            try:
                written = self._write_once(manifest, prune)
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
            if time.monotonic() >= began_s + limit_s:
                raise CommandFailed(f"{reference}: {problem}", code=Code.MANIFEST_REJECTED)
            time.sleep(POLL_S)

    def _write_once(self, manifest: Object, prune: bool) -> Object | None:
        """Compares the object again, because the earlier objects of its entry can change the apiserver's verdict."""
        update = updates.compare(self._api, manifest)
        if update and update.is_refused:
            raise updates.build_refusal(refer_to(self._api, manifest), update)
        if update and update.action == "replace" and prune:
            updates.make_room(self._api, manifest)
        return updates.write(self._api, manifest, update.body if update else None)

    def _wait_for_definitions(self, objects: Sequence[Object], source: Source) -> None:
        for manifest in objects:
            if manifest["kind"] == DEFINITION:
                spec = manifest["spec"]
                served = [version["name"] for version in spec["versions"] if version.get("served")]
                for version in served:
                    stub = Reference(spec["group"], spec["names"]["kind"], "", "", version).build_stub()
                    problem = f"the apiserver does not serve {stub['kind']} in {stub['apiVersion']}"
                    wait_until(lambda stub=stub: self._api.collection(stub), source.timeout_s, problem)  # type: ignore[misc]

    def _protect_data(self, chart: Chart) -> None:
        """An upgrade deletes the objects that the chart no longer has, unless they have Helm's annotation."""
        removal = Removal(self._api, (), ())
        for reference, manifest in chart.installed.items():
            is_owner = removal.owns_claims(reference)
            may_hold_data = is_owner or manifest["kind"] in (*VOLUMES, "Namespace", DEFINITION)
            live = self._api.get(manifest) if may_hold_data else None
            # Listing a definition's objects can need a conversion webhook that only this upgrade repairs.
            if live and (is_owner or _has_conversion_webhook(live) or removal.find_reason_to_stay(live)):
                patch = {"metadata": {"annotations": releases.KEEP}}
                self._api.request("PATCH", str(self._api.locate(live)), patch)

    # -- what has left the file

    def _plan_removal(self, moves: Moves) -> tuple[Removal, list[Change]]:
        wanted = set(list_contents(self._api, self._sources))
        leaving = [reference for reference in reversed(self._read_record()) if reference not in wanted]
        if leaving:
            wanted.update(moves.wanted)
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
            found = [(manifest, self._api.get(manifest)) for manifest in installed]
            doomed = [(manifest, live) for manifest, live in found if not (live and removal.find_reason_to_stay(live))]
            removal.release_claims(live for _, live in doomed if live)
            releases.uninstall(self._api, self._kubeconfig, revision, [manifest for manifest, _ in doomed], REMOVAL_S)

    # -- the record

    def _read_record(self) -> list[Reference]:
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
            apply_object(self._api, RECORD.build_stub() | {"data": {"objects": text}})
        else:
            self._api.request("DELETE", str(self._api.locate(RECORD.build_stub())))


def _has_conversion_webhook(live: Object) -> bool:
    return "webhook" in spec_of(live).get("conversion", {})


def _list_holders(moves: Moves) -> list[Change]:
    return [
        Change("replace" if reference in moves.wanted else "delete", reference, reason)
        for reference, reason in moves.find_holders().items()
    ]


def _list_replacements(parts: Sequence[Part]) -> list[Change]:
    changes = [Change(part.update.action, part.reference, part.update.reason) for part in parts if part.update]
    return [change for change in changes if change.needs_prune]
