"""Finds what moves between the entries: objects that leave a chart, and addresses and node ports that leave a Service.

An object that moves keeps its identity and its data. One that leaves a chart first becomes an object of a file:

    chart ──`hand_over`──► as if a file had applied it ──`updates`──► file
                                       └────────────────`charts`───► other chart

This happens before the first entry, so the order of the entries does not matter.
"""

from collections.abc import Collection, Mapping, Sequence
from functools import cached_property, partial

from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.provisioning.manifests import releases, updates
from k8sfromscratch.provisioning.manifests.charts import Chart, HandOvers, mark
from k8sfromscratch.provisioning.manifests.decisions import fields, services
from k8sfromscratch.provisioning.manifests.objects import MANAGER, RELEASE, Reference, refer_to
from k8sfromscratch.provisioning.manifests.releases import HELM_MANAGER
from k8sfromscratch.provisioning.manifests.removal import Removal


class Moves:
    """The entries, and the `recorded` objects and releases. It reads the cluster once. Methods raise ApiFailure."""

    def __init__(
        self, api: Api, in_files: Mapping[Reference, Object], charts: Sequence[Chart], recorded: Collection[Reference]
    ) -> None:
        self._api = api
        self._in_files = in_files
        self._charts = charts
        self._recorded = recorded

    @cached_property
    def _in_charts(self) -> dict[Reference, dict[Reference, Object]]:
        return {chart.release: chart.list_contents() for chart in self._charts}

    @cached_property
    def wanted(self) -> dict[Reference, Object]:
        """The objects of all entries."""
        in_charts = {part: objects[part] for objects in self._in_charts.values() for part in objects}
        return dict(self._in_files) | in_charts

    @cached_property
    def _installed(self) -> dict[Reference, dict[Reference, Object]]:
        recorded = [reference for reference in self._recorded if reference.kind == RELEASE]
        return {release: releases.read_installed(self._api, release) for release in recorded}

    @cached_property
    def origins(self) -> dict[Reference, Reference]:
        """The release that each moving object leaves."""
        return {
            reference: release
            for release, objects in self._installed.items()
            for reference in objects
            if reference in self.wanted and reference not in self._in_charts.get(release, ())
        }

    @property
    def hand_overs(self) -> HandOvers:
        return {reference: partial(self._preview, reference) for reference in self.origins}

    def _preview(self, reference: Reference, live: Object) -> Object:
        return live | {"metadata": live["metadata"] | {"managedFields": self._list_owners(reference, live)}}

    def _list_owners(self, reference: Reference, live: Object) -> list[Object]:
        """Only the fields of the installed revision can leave, so a password that the chart has generated once stays."""
        release = self.origins[reference]
        declared = fields.list_fields(mark(self._installed[release][reference], release))
        return fields.assign_fields(live, MANAGER, declared, former=HELM_MANAGER)

    def hand_over(self) -> None:
        """Takes the moving objects from their releases, so that Helm does not delete them."""
        for reference in self.origins:
            updates.set_owners(self._api, reference.build_stub(), partial(self._list_owners, reference))
        for release in dict.fromkeys(self.origins.values()):
            objects = self._installed[release]
            staying = [objects[reference] for reference in objects if self.origins.get(reference) != release]
            releases.declare(self._api, release, staying)

    def find_holders(self) -> dict[Reference, str]:
        """Returns our Services that hold an address or a node port which the entries give to another one, with the reason."""
        own = {*self._recorded, *(part for objects in self._installed.values() for part in objects)}
        if not any(reference.kind == "Service" for reference in own):
            return {}
        requests = {
            reference: services.list_allocations(manifest)
            for reference, manifest in self.wanted.items()
            if services.is_service(manifest)
        }
        requesters = {allocation: reference for reference in requests for allocation in requests[reference]}
        holders = {}
        for item in self._api.list_items("/api/v1/services") if requesters else ():
            live = item | {"apiVersion": "v1", "kind": "Service"}
            reference = refer_to(self._api, live)
            lost = sorted((services.list_allocations(live) & requesters.keys()) - requests.get(reference, set()))
            if lost and reference in own and not Removal(self._api, (), ()).find_reason_to_stay(live):
                holders[reference] = f"{requesters[lost[0]]} needs {lost[0]}"
        return holders
