"""Follows Services, ReplicaSets and StatefulSets, whose selectors determine the default spread constraints of pods."""

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import REPLICA_SETS, SERVICES, STATEFUL_SETS
from k8sfromscratch.client import Informers
from k8sfromscratch.client.selecting import Selecting
from k8sfromscratch.components.scheduler.decisions.topology_spread import find_default_constraints, selector_of
from k8sfromscratch.core.scheduling.pod import Group, PodInfo, SpreadConstraint

SPREAD_MAX = 4096
"""Maximum number of groups of pods whose default constraints are cached."""


class DefaultSpread:
    def __init__(self, informers: Informers) -> None:
        self.informers = [informers.get(resource) for resource in (SERVICES, REPLICA_SETS, STATEFUL_SETS)]
        self._owners = [Selecting(informer) for informer in self.informers]
        self._found: dict[tuple[str, Group], tuple[SpreadConstraint, ...]] = {}
        """Cached results, by profile and group. Changed selectors clear it."""
        for informer in self.informers:
            informer.add_handler(self._on_owner)

    def find(self, pod: PodInfo) -> tuple[SpreadConstraint, ...]:
        """Returns the default constraints of the pod's profile.

        They apply to pods of a Service, ReplicaSet or StatefulSet without own constraints, and spread the pods that its
        selector matches.
        """
        if pod.spread:
            return ()
        key = (pod.profile.name, pod.group)
        if key not in self._found:
            if len(self._found) >= SPREAD_MAX:
                self._found.clear()
            owners = (owner for each in self._owners for owner in each.find(pod.namespace, pod.labels))
            self._found[key] = find_default_constraints(pod, owners)
        return self._found[key]

    def _on_owner(self, old: Object | None, new: Object | None) -> None:
        if old is None or new is None or selector_of(old) != selector_of(new):
            self._found.clear()
