"""Brings the cluster to the entries of `manifests`.

    record what the entries contain ─► apply each entry, in order ─► remove what has left, in reverse order ─► record

The *record* is a ConfigMap that lists everything that any deployment has applied. It is written first, so a killed
deployment leaves no object that the next one does not know.
"""

import json
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import astuple, dataclass, replace
from pathlib import Path

from k8sfromscratch.api.objects import spec_of
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.cluster.sections.manifests import Source
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.manifests import releases
from k8sfromscratch.provisioning.manifests.objects import (
    DEFINITION,
    RELEASE,
    Reference,
    apply_object,
    find_action,
    find_leaving_keys,
    read_source,
    refer_to,
    run_program,
    write_object,
)
from k8sfromscratch.provisioning.manifests.removal import VOLUMES, Removal
from k8sfromscratch.provisioning.manifests.secret_keys import describe_removal

RECORD = Reference("", "ConfigMap", "kube-system", "k8sfromscratch-manifests")
POLL_S = 0.25
UNKNOWN_KIND_S = 30
"""Longest wait for a kind or a namespace that an operator of an earlier entry may create. A typo fails after it."""
REMOVAL_S = 300
GONE = "it does not exist"
WORKLOADS = ("Deployment", "DaemonSet", "StatefulSet")


@dataclass(frozen=True)
class Change:
    """`action` is `create`, `update`, `delete`, or `forget` for an object that leaves the record and stays."""

    action: str
    subject: Reference
    reason: str = ""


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

    def plan(self) -> list[Change]:
        """Returns the changes of `apply` with `prune`. Changes nothing."""
        changes = [change for source in self._sources for change in self._plan_entry(source)]
        recorded = self._read_record()
        changed = {change.subject for change in changes}
        known = {*recorded, *changed}
        adopted = [reference for reference in list_contents(self._api, self._sources) if reference not in known]
        changes += [Change("update", reference, "the file now manages it") for reference in adopted]
        return [*changes, *self._plan_removal()[1]]

    def apply(self, *, prune: bool) -> list[Change]:
        """Returns what has left the file. Without `prune`, that stays in the cluster and in the record."""
        self._write_record([*self._read_record(), *list_contents(self._api, self._sources)])
        for source in self._sources:
            try:
                self._apply_entry(source)
            except (ApiFailure, ProvisioningError) as error:
                raise CommandFailed(f"{source.location}: {error}") from error
        removal, changes = self._plan_removal()
        deletions = [change.subject for change in changes if change.action == "delete"]
        if prune:
            for reference in deletions:
                self._delete(reference, removal)
        self._write_record([*([] if prune else reversed(deletions)), *list_contents(self._api, self._sources)])
        return changes

    def wait(self) -> None:
        """Waits for the workloads of the entries with `wait`, as `apply` does."""
        for source in self._sources:
            self._wait_for_entry(source)

    # -- entries

    def _plan_entry(self, source: Source) -> Iterator[Change]:
        if source.chart:
            if action := releases.find_release_action(self._api, self._kubeconfig, source):
                yield Change(action, releases.refer_to_release(source))
            old_keys = releases.find_old_keys(self._api, self._kubeconfig, source, after_upgrade=action is not None)
            for secret, keys in old_keys.items():
                yield Change("update", secret, describe_removal(keys))
            return
        for manifest in read_source(source):
            if action := find_action(self._api, manifest):
                reason = describe_removal(find_leaving_keys(self._api, manifest))
                yield Change(action, refer_to(self._api, manifest), reason)

    def _apply_entry(self, source: Source) -> None:
        objects = [] if source.chart else read_source(source)
        namespace = Reference("", "Namespace", "", source.namespace)
        if self._api.get(namespace.build_stub()) is None:
            self._api.request("POST", "/api/v1/namespaces", namespace.build_stub())
        if source.chart and releases.find_release_action(self._api, self._kubeconfig, source):
            self._protect_data(releases.refer_to_release(source))
            releases.install(self._api, self._kubeconfig, source)
            if revision := releases.read_revision(self._api, releases.refer_to_release(source)):
                self._wait_for_definitions(revision.list_objects(), source)
        if source.chart:
            releases.remove_old_keys(self._api, self._kubeconfig, source)
        for manifest in objects:
            if find_action(self._api, manifest):
                self._write(manifest, source)
            self._wait_for_definitions([manifest], source)
        self._wait_for_entry(source)

    def _wait_for_entry(self, source: Source) -> None:
        """helm itself waits for a release, and marks it as failed if it is not ready in time."""
        if source.wait and not source.chart:
            for manifest in read_source(source):
                self._wait_for_workload(manifest, source.timeout_s)

    def _write(self, manifest: Object, source: Source) -> None:
        """Repeats the request while a webhook or an API that an earlier entry has installed is still starting."""
        began_s = time.monotonic()
        reference = refer_to(self._api, manifest)
        while True:
            limit_s = source.timeout_s
            try:
                written = write_object(self._api, manifest)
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

    def _wait_for_definitions(self, objects: Sequence[Object], source: Source) -> None:
        for manifest in objects:
            if manifest["kind"] == DEFINITION:
                spec = manifest["spec"]
                served = [version["name"] for version in spec["versions"] if version.get("served")]
                for version in served:
                    stub = Reference(spec["group"], spec["names"]["kind"], "", "", version).build_stub()
                    problem = f"the apiserver does not serve {stub['kind']} in {stub['apiVersion']}"
                    _wait(lambda stub=stub: self._api.collection(stub), source.timeout_s, problem)  # type: ignore[misc]

    def _wait_for_workload(self, manifest: Object, timeout_s: int) -> None:
        reference = refer_to(self._api, manifest)
        if reference.group == "apps" and reference.kind in WORKLOADS:
            if (manifest["spec"].get("updateStrategy") or {}).get("type") == "OnDelete":
                return  # such a workload has no rollout
            words = ("rollout", "status")
        elif (reference.group, reference.kind) == ("batch", "Job"):
            words = ("wait", "--for=condition=Complete")
        else:
            return
        options = (f"--namespace={reference.namespace}", f"--timeout={timeout_s}s")
        try:
            run_program(
                "kubectl",
                *words,
                f"{reference.kind}/{reference.name}",
                *options,
                kubeconfig=self._kubeconfig,
                timeout_s=2 * timeout_s + 30,
            )
        except CommandFailed as error:
            raise CommandFailed(
                f"{reference} is not ready after {timeout_s} s ({error})", code=Code.MANIFEST_TIMEOUT
            ) from error

    def _protect_data(self, release: Reference) -> None:
        """An upgrade deletes the objects that the chart no longer has, unless they have Helm's annotation."""
        revision = releases.read_revision(self._api, release)
        removal = Removal(self._api, (), ())
        if revision:
            for manifest in revision.list_objects():
                is_owner = removal.owns_claims(refer_to(self._api, manifest))
                may_hold_data = is_owner or manifest["kind"] in (*VOLUMES, "Namespace", DEFINITION)
                live = self._api.get(manifest) if may_hold_data else None
                # Listing a definition's objects can need a conversion webhook that only this upgrade repairs.
                if live and (is_owner or _has_conversion_webhook(live) or removal.find_reason_to_stay(live)):
                    patch = {"metadata": {"annotations": releases.KEEP}}
                    self._api.request("PATCH", str(self._api.locate(live)), patch)

    # -- what has left the file

    def _plan_removal(self) -> tuple[Removal, list[Change]]:
        wanted = set(list_contents(self._api, self._sources))
        leaving = [reference for reference in reversed(self._read_record()) if reference not in wanted]
        parts = {
            reference: self._list_parts(reference)
            for reference in (*wanted, *leaving)
            if leaving and reference.kind == RELEASE
        }
        wanted |= {part for reference in wanted for part in parts.get(reference, ())}
        removal = Removal(
            self._api, wanted, {*leaving, *(part for reference in leaving for part in parts.get(reference, ()))}
        )
        changes = []
        for reference in leaving:
            if reference.kind == RELEASE:
                reason = None if releases.read_revision(self._api, reference) else GONE
            else:
                live = self._api.get(reference.build_stub())
                reason = removal.find_reason_to_stay(live) if live else GONE
            changes.append(Change("forget", reference, reason) if reason else Change("delete", reference))
        return removal, changes

    def _list_parts(self, release: Reference) -> list[Reference]:
        revision = releases.read_revision(self._api, release)
        return [refer_to(self._api, manifest) for manifest in revision.list_objects()] if revision else []

    def _delete(self, reference: Reference, removal: Removal) -> None:
        if reference.kind == RELEASE:
            if revision := releases.read_revision(self._api, reference):
                found = [(manifest, self._api.get(manifest)) for manifest in revision.list_objects()]
                doomed = [
                    (manifest, live) for manifest, live in found if not (live and removal.find_reason_to_stay(live))
                ]
                removal.release_claims(live for _, live in doomed if live)
                releases.uninstall(
                    self._api, self._kubeconfig, revision, [manifest for manifest, _ in doomed], REMOVAL_S
                )
        elif live := self._api.get(stub := reference.build_stub()):
            removal.release_claims([live])
            self._api.request("DELETE", f"{self._api.locate(live)}?propagationPolicy=Background")
            # The operator that handles the object's finalizers may be the next to be deleted.
            problem = f"{reference} still exists: check its finalizers, then deploy again"
            _wait(lambda: self._api.get(stub) is None, REMOVAL_S, problem)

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


def _wait(holds: Callable[[], object], timeout_s: float, problem: str) -> None:
    limit_s = time.monotonic() + timeout_s
    while not holds():
        if time.monotonic() > limit_s:
            raise CommandFailed(f"after {timeout_s:g} s, {problem}", code=Code.MANIFEST_TIMEOUT)
        time.sleep(POLL_S)
