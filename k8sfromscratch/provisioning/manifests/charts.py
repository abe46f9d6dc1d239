"""Prepares the upgrade of a release, so that Helm's result equals a new installation.

Helm alone fails or leaves something behind in these cases:

    case                                            before Helm runs, this module
    a field is immutable                            deletes the object, and Helm creates it
    an object comes from a file or another chart    gives it to the release
    a default is stale (`decisions.fields`)         declares it as a field of the previous revision, which Helm removes
    a user has changed a custom resource            declares the live values as those of the previous revision
    Helm's patch cannot express a change            writes the object itself
    crds/ has a new definition                      creates it

Helm makes all other changes, so that they keep their place between the chart's hooks. `releases` runs Helm.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path

from k8sfromscratch.api.objects import annotations_of, labels_of
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.objects import ANNOTATION
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests import releases, updates
from k8sfromscratch.provisioning.manifests.decisions import fields, replacement, services
from k8sfromscratch.provisioning.manifests.decisions.fields import Transition
from k8sfromscratch.provisioning.manifests.objects import (
    DEFINITION,
    MANAGER,
    Reference,
    apply_object,
    fit_to_scope,
    index_objects,
)
from k8sfromscratch.provisioning.manifests.releases import HELM_MANAGER
from k8sfromscratch.provisioning.manifests.removal import Removal
from k8sfromscratch.provisioning.manifests.secret_keys import convert_string_data
from k8sfromscratch.provisioning.manifests.updates import Update
from k8sfromscratch.provisioning.model.sections.manifests import Source

HandOvers = Mapping[Reference, Callable[[Object], Object]]
"""For each object that moves out of a chart, the function that returns it with its next owners."""


def mark(manifest: Object, release: Reference) -> Object:
    """Returns the object as Helm writes it, with the label and the annotations that name its release."""
    names = {"meta.helm.sh/release-name": release.name, "meta.helm.sh/release-namespace": release.namespace}
    labels = labels_of(manifest) | {"app.kubernetes.io/managed-by": "Helm"}
    metadata = manifest["metadata"] | {"labels": labels, "annotations": annotations_of(manifest) | names}
    return convert_string_data(manifest) | {"metadata": metadata}


@dataclass(frozen=True)
class Part:
    """An object of the chart that exists in the cluster."""

    reference: Reference
    transition: Transition
    update: Update | None

    @property
    def is_arriving(self) -> bool:
        """Whether it has fields of a file that no longer contains it."""
        return MANAGER in self.transition.managers


class Chart:
    """An entry with a chart, and its release. It reads both once. Methods raise ProvisioningError and ApiFailure.

    `in_files` are the objects of the other entries that are no charts.
    """

    def __init__(self, api: Api, kubeconfig: Path, source: Source, in_files: Collection[Reference]) -> None:
        self._api = api
        self._kubeconfig = kubeconfig
        self._source = source
        self._in_files = in_files
        self.release = releases.refer_to_release(source)

    @cached_property
    def installed(self) -> dict[Reference, Object]:
        return releases.read_installed(self._api, self.release)

    @cached_property
    def rendered(self) -> dict[Reference, Object] | None:
        """The objects after an upgrade. Is None if Helm would fail now, for example without an earlier entry."""
        objects = releases.render(self._api, self._kubeconfig, self._source)
        return None if objects is None else index_objects(self._api, objects)

    @cached_property
    def _installation(self) -> dict[Reference, Object] | None:
        objects = releases.render_without_cluster(self._source)
        return None if objects is None else index_objects(self._api, objects)

    def list_contents(self) -> dict[Reference, Object]:
        """Returns the objects that the release will have, as far as they are known. Do not write these values."""
        if releases.is_current(self._api, self._source):
            return self.installed
        if self.rendered is not None:
            return self.rendered
        return self.installed if self._installation is None else self._installation

    def list_parts(self, hand_overs: HandOvers) -> list[Part]:
        """Returns the existing objects that the upgrade writes."""
        objects = self.rendered or {}
        parts = (self._read_part(reference, objects[reference], hand_overs.get(reference)) for reference in objects)
        return [part for part in parts if part]

    def list_arrivals(self) -> list[Part]:
        """Returns the installed objects that still have fields of a file."""
        references = self._select_arriving(self.installed)
        parts = (self._read_part(reference, self.installed[reference]) for reference in references)
        return [part for part in parts if part]

    def _select_arriving(self, objects: Mapping[Reference, Object]) -> Iterator[Reference]:
        for reference, manifest in objects.items():
            live = updates.read_live(self._api, manifest)
            if live and self._is_arriving(reference, live):
                yield reference

    def _is_arriving(self, reference: Reference, live: Object) -> bool:
        is_free = reference not in self._in_files and ANNOTATION not in annotations_of(live)
        return is_free and bool(fields.read_owned(live, MANAGER))

    def _read_part(
        self, reference: Reference, manifest: Object, hand_over: Callable[[Object], Object] | None = None
    ) -> Part | None:
        return updates.retry_conflicts(partial(self._judge, reference, manifest, hand_over))

    def _judge(
        self, reference: Reference, manifest: Object, hand_over: Callable[[Object], Object] | None
    ) -> Part | None:
        """Returns None for a missing object, and for one of another owner, which Helm rejects."""
        live = updates.read_live(self._api, manifest)
        if live is None:
            return None
        live = hand_over(live) if hand_over else live
        previous = mark(self.installed[reference], self.release) if reference in self.installed else None
        managers = [HELM_MANAGER]
        if self._is_arriving(reference, live):
            applied = fields.read_applied(live, MANAGER)
            previous = fields.combine(previous, applied) if previous else applied
            managers.append(MANAGER)
        if previous is None:
            return None
        transition = Transition(live, previous, fit_to_scope(self._api, mark(manifest, self.release)), managers)

        def read_installation() -> Object:
            found = (self._installation or {}).get(reference)
            return convert_string_data(found) if found else {}

        return Part(reference, transition, updates.judge(self._api, transition, read_installation))

    def describe(self, parts: Collection[Part]) -> str:
        """Returns what the upgrade does, such as `adds Service/web in shop; changes Deployment/web in shop`."""
        if self.rendered is None:
            return ""
        existing = {part.reference for part in parts}
        groups = {
            "adds": [reference for reference in self.rendered if reference not in existing],
            "changes": [part.reference for part in parts if part.update],
            "no longer has": [reference for reference in self.installed if reference not in self.rendered],
        }
        return "; ".join(f"{verb} {', '.join(map(str, found))}" for verb, found in groups.items() if found)

    def create_definitions(self) -> list[Object]:
        """Creates and returns the missing definitions of crds/. Helm reads this directory only for an installation."""
        objects = releases.render_without_cluster(self._source, "--include-crds") or []
        definitions = index_objects(self._api, [manifest for manifest in objects if manifest["kind"] == DEFINITION])
        missing = [
            manifest
            for reference, manifest in definitions.items()
            if self._api.get(manifest) is None and self._is_in_directory(reference)
        ]
        for manifest in missing:
            apply_object(self._api, manifest, manager=HELM_MANAGER)
        return missing

    def _is_in_directory(self, definition: Reference) -> bool:
        return self._installation is not None and definition not in self._installation

    def install(self, parts: Collection[Part], wanted: Collection[Reference]) -> None:
        """Installs or upgrades the release. `wanted` are the objects and releases of all entries."""
        previous = dict(self.installed)
        for part in parts:
            declared = self._prepare(part)
            if declared and part.reference in previous:
                previous[part.reference] = declared
        if self.rendered is None:
            self._mark_arrivals()
        contents = self.list_contents()
        for reference in self.installed:
            if reference.kind == "Namespace" and reference not in contents and self._must_stay(reference, wanted):
                del previous[reference]
        try:
            with releases.declaring(self._api, self.release, list(previous.values())):
                releases.install(self._api, self._kubeconfig, self._source)
        except CommandFailed as error:
            for part in parts:
                if part.update and part.update.is_refused and part.reference.name in str(error):
                    raise updates.build_refusal(part.reference, part.update) from error
            raise

    def _must_stay(self, namespace: Reference, wanted: Collection[Reference]) -> bool:
        live = self._api.get(namespace.build_stub())
        return bool(live and Removal(self._api, wanted, ()).find_reason_to_stay(live))

    def _prepare(self, part: Part) -> Object | None:
        """Returns what Helm must take for the object's previous manifest, or None for the real one."""
        transition = part.transition
        manifest = transition.manifest
        if part.update and part.update.action == "replace":
            updates.make_room(self._api, manifest)
            if not replacement.has_keys(manifest):
                return None
            # Hooks may need it. It stays mutable, because Helm can render other values again.
            mutable = {key: value for key, value in manifest.items() if key != "immutable"}
            apply_object(self._api, mutable, manager=HELM_MANAGER)
            return mutable
        if part.is_arriving:
            self.write(part)
            return manifest
        if part.update is None:
            return None
        is_custom = fields.find_schema(manifest) is None
        if part.update.is_beyond_helm or (not is_custom and services.confuses_helm(transition.previous, manifest)):
            self.write(part)
            return manifest
        if stale := transition.stale_defaults:
            updates.set_owners(self._api, manifest, lambda live: fields.assign_fields(live, HELM_MANAGER, stale))
        return transition.read_leaving() if stale or is_custom else None

    def write(self, part: Part) -> None:
        """Brings the object to its manifest without Helm."""

        def attempt() -> None:
            present = self._judge(part.reference, part.transition.manifest, None) or replace(part, update=None)
            if present.update and present.update.is_refused:
                raise updates.build_refusal(part.reference, present.update)
            body = present.update.body if present.update else None
            former = [MANAGER] if part.is_arriving else []
            updates.write(self._api, part.transition.manifest, body, HELM_MANAGER, former)

        updates.retry_conflicts(attempt)

    def _mark_arrivals(self) -> None:
        """Lets Helm adopt objects whose next values are unknown. `list_arrivals` returns them afterwards."""
        for reference in self._select_arriving(self.list_contents()):
            patch = {"metadata": mark(reference.build_stub(), self.release)["metadata"]}
            self._api.request("PATCH", f"{self._api.locate(reference.build_stub())}?fieldManager={HELM_MANAGER}", patch)
