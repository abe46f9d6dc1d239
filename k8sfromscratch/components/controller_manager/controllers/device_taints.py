"""Controller that evicts pods from tainted devices. Its keys are `pod:NAMESPACE/NAME` and `rule:NAME`.

Pods without claims cause no work, and neither do claims as long as no device has a NoExecute taint.
"""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.objects import Object, key_of, spec_of, status_of
from k8sfromscratch.api.registry import DEVICE_TAINT_RULES, PODS, RESOURCE_CLAIMS, RESOURCE_SLICES
from k8sfromscratch.components.controller_manager.controller import (
    BY_DEVICE_POOL,
    Context,
    Controller,
    Trigger,
    of_pool,
)
from k8sfromscratch.components.controller_manager.decisions.devices import device_taint_eviction
from k8sfromscratch.components.controller_manager.decisions.devices.taints import NO_EXECUTE, EvictingTaints
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra.claims import list_created_claims, list_devices, uses_claims
from k8sfromscratch.core.dra.pools import is_selected
from k8sfromscratch.core.plan import NOTHING, Delete, Plan


def device_taint_eviction_controller(context: Context) -> Controller:
    eviction = _Eviction(context)
    triggers = (
        Trigger(eviction.slices, eviction.keys_of_slice),
        Trigger(eviction.rules, eviction.keys_of_rule),
        Trigger(eviction.claims, eviction.keys_of_claim),
        Trigger(eviction.pods, eviction.keys_of_pod),
    )
    return Controller("device-taint-eviction-controller", eviction.plan, triggers)


class _Eviction:
    """The present taints, and the pods that leave because of them."""

    def __init__(self, context: Context) -> None:
        self.pods, self.claims = context.informer(PODS), context.informer(RESOURCE_CLAIMS)
        self.slices, self.rules = context.informer(RESOURCE_SLICES), context.informer(DEVICE_TAINT_RULES)
        self._taints = EvictingTaints()
        self._marked: set[str] = set()
        """The keys of the pods that will be evicted."""
        self._evicted: dict[str, set[str]] = {}
        """Uid of a rule -> uids of the pods that it has evicted."""

    # Changed objects

    def keys_of_slice(self, old: Object | None, new: Object | None) -> Iterable[str]:
        return dict.fromkeys(
            key
            for pool in self._taints.replace_slice(old, new)
            for claim in self.claims.store.by_index(BY_DEVICE_POOL, of_pool(pool))
            for key in _keys_of_users(claim)
        )

    def keys_of_rule(self, old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the rule, and the pods whose claims have a device that it selects or has selected."""
        if old is not None and new is not None and objects.uid(old) == objects.uid(new) and old["spec"] == new["spec"]:
            return ()
        rule = new or old or {}
        self._taints.put_rule(objects.name(rule), new)
        if new is None:
            self._evicted.pop(objects.uid(rule), None)
        specs = [obj["spec"] for obj in (old, new) if obj is not None and obj["spec"]["taint"]["effect"] == NO_EXECUTE]
        users = (
            key
            for claim in (self.claims.store.list() if specs else ())
            if any(is_selected(spec, device) for device, _ in list_devices(claim) for spec in specs)
            for key in _keys_of_users(claim)
        )
        return dict.fromkeys([f"rule:{objects.name(rule)}", *users])

    def keys_of_claim(self, old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the pods of a claim with tainted devices, and the rules of these taints."""
        taints = self._taints
        keys: list[str] = []
        for claim in (old, new):
            devices = [device for device, _ in list_devices(claim)] if taints and claim is not None else []
            if claim is not None and any(True for device in devices for _ in taints.find_causes(device)):
                keys += [*(f"rule:{name}" for name in taints.list_rules(devices)), *_keys_of_users(claim)]
        return dict.fromkeys(keys)

    def keys_of_pod(self, old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns pods that may use tainted devices, if their node or their claims have changed."""
        pod = new or old or {}
        if not uses_claims(pod) or not (self._taints or self._marked):
            return ()
        is_same = old is not None and new is not None and _select_relevant(old) == _select_relevant(new)
        return () if is_same else (f"pod:{key_of(pod)}",)

    # Plans

    async def plan(self, key: str, now: datetime) -> Plan:
        kind, _, name = key.partition(":")
        return self._plan_pod(name, now) if kind == "pod" else self._plan_rule(name, now)

    def _plan_pod(self, key: str, now: datetime) -> Plan:
        pod = self.pods.store.get(key)
        if pod is None:
            self._marked.discard(key)
            return NOTHING
        names = list_created_claims(pod)
        found = {name: self.claims.store.get(f"{objects.namespace(pod)}/{name}") for name in names}
        used = {name: claim for name, claim in found.items() if claim is not None}
        eviction = device_taint_eviction.find_eviction(pod, used, self._taints.find_causes, now)
        result = device_taint_eviction.plan_pod(pod, eviction, key in self._marked, now)
        (self._marked.discard if eviction is None else self._marked.add)(key)
        if eviction is not None and any(isinstance(step, Delete) for step in result.steps):
            for rule in eviction.rules:
                self._evicted.setdefault(rule, set()).add(objects.uid(pod))
        return result

    def _plan_rule(self, name: str, now: datetime) -> Plan:
        rule = self.rules.store.get(name)
        if rule is None:
            return NOTHING
        return device_taint_eviction.plan_rule(
            rule,
            lambda: device_taint_eviction.find_effects(
                rule, self.slices.store.list(), self.claims.store.list(), self.pods.store.get, now
            ),
            len(self._evicted.get(objects.uid(rule), ())),
            now,
        )


def _keys_of_users(claim: Object) -> Iterable[str]:
    """Returns the keys of the pods for which the claim is reserved."""
    namespace = objects.namespace(claim)
    users = status_of(claim).get("reservedFor") or ()
    return [f"pod:{namespace}/{user['name']}" for user in users if user["resource"] == PODS.plural]


def _select_relevant(pod: Object) -> tuple[object, object]:
    return spec_of(pod).get("nodeName"), list(list_created_claims(pod))
