"""Adds machines to pools and removes them, one step for each call of `advance`.

    add      journal ─► the applied file lists it ─► deploy it alone
    remove   journal ─► cordon ─► it is still spare ─► the file drops it ─► drain, delete the node ─► delete the machine

The size of a pool is stored only in the applied file, from which `apply` takes it (`providers.pool_sizes`).
"""

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import cast

from k8sfromscratch.api.objects import annotations_of, key_of, spec_of
from k8sfromscratch.machine_tool.nodes import CORDONED, is_ready, must_leave
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.watch.cluster_api import ListedView
from k8sfromscratch.provisioning.watch.context import FAILURES, Context, Lab, Pause
from k8sfromscratch.provisioning.watch.decisions.repairs import FAILURES_MAX, RETRY_S, Machine
from k8sfromscratch.provisioning.watch.decisions.sizes import Pool, Resize

GROWTH_CHECK_S = 10.0
SPARE_CHECK_S = 60.0
"""This check lists all pods."""
FAILED_PAUSE_S = 3600.0
"""No pool changes for so long after a resize has failed."""


class Pools:
    def __init__(self, context: Context, spare_s: float) -> None:
        """A machine is removed after it has been spare for `spare_s`."""
        self._context = context
        self._journal = context.journal
        self._lab = cast(Lab, context.site)
        self._spare_s = spare_s
        self._growth_checked_s = -math.inf
        self._spare_checked_s = -math.inf
        self._spare_since_s: dict[str, float] = {}

    def advance(self, machines: Sequence[Machine]) -> Pause:
        context = self._context
        if (resize := self._journal.resize) is not None and self._journal.repair is None:
            if context.now_s < resize.failed_s + RETRY_S:
                return None
            return self._continue(resize) if context.is_locked else context.lock(machines)
        pools = self._lab.list_pools()
        is_healthy = not self._journal.repair and all(machine.node and is_ready(machine.node) for machine in machines)
        if not pools or not is_healthy or context.now_s < self._journal.resizes_from_s:
            self._spare_since_s.clear()
            self._growth_checked_s = context.now_s  # a node that returns keeps its taints for a moment
            return None
        try:
            chosen = self._choose_addition(pools) or self._choose_removal(pools, machines)
            if chosen is None:
                return None
            self._lab.check_deployment()
        except FAILURES as error:
            context.note("pools", f"no machine is added or removed: {error}")
            return None
        context.note("pools", "")
        if not context.is_locked:
            return context.lock(machines)
        self._journal.resize = chosen
        context.save()
        return 0 if chosen.is_addition else self._remove(chosen)

    def _choose_addition(self, pools: Sequence[Pool]) -> Resize | None:
        context = self._context
        growing = [pool for pool in pools if pool.next_node]
        if not growing or (not context.is_locked and context.now_s < self._growth_checked_s + GROWTH_CHECK_S):
            return None
        self._growth_checked_s = context.now_s
        if not (unbound := context.api.list_pods("")):
            return None
        from k8sfromscratch.provisioning.watch.decisions import pools as decisions  # loads numpy

        view = ListedView(context.api)
        pending = decisions.list_unschedulable(unbound)
        for pool in growing if pending else ():
            if pod := decisions.find_fitting_pod(pool, pending, view):
                name = key_of(pool.next_node or {})
                return Resize(name, f"The pod {key_of(pod)} fits on no other node.", is_addition=True)
        return None

    def _choose_removal(self, pools: Sequence[Pool], machines: Sequence[Machine]) -> Resize | None:
        context = self._context
        now_s = context.now_s
        if not context.is_locked and now_s < self._spare_checked_s + min(SPARE_CHECK_S, self._spare_s):
            return None
        self._spare_checked_s = now_s
        cordoned = {machine.name for machine in machines if spec_of(machine.node or {}).get("unschedulable")}
        view = ListedView(context.api)
        spare = []
        for name in (pool.machines[-1] for pool in pools if pool.can_shrink):
            need = "it is cordoned" if name in cordoned else self._explain_need(name, view)
            context.note(f"{name} stays", need)
            spare += [] if need else [name]
        self._spare_since_s = {name: self._spare_since_s.get(name, now_s) for name in spare}
        due = [name for name in spare if now_s >= self._spare_since_s[name] + self._spare_s]
        return Resize(due[0], "Its pods fit on the other nodes.", is_addition=False) if due else None

    def _explain_need(self, name: str, view: ListedView) -> str:
        from k8sfromscratch.provisioning.watch.decisions import pools as decisions  # loads numpy

        leaving = list(filter(must_leave, decisions.list_pods(name, view)))
        if need := decisions.explain_need(name, leaving, view):
            return need
        has_data = name in self._context.list_volume_holders() or self._lab.has_data(name)
        return "it has volumes, deleted volumes or backups" if has_data else ""

    def _remove(self, resize: Resize) -> Pause:
        """Pods and volumes can arrive until the cordon. `_continue` completes the removal, or reverses it."""
        context = self._context
        name = resize.machine
        self._spare_since_s.clear()
        try:
            node = context.api.read_node(name)
            if node is None or not context.api.set_cordon(node, is_set=True):
                self._journal.resize = None
                return None
            if need := self._explain_need(name, ListedView(context.api)):
                raise StepFailed(need)
            self._lab.set_listed(name, is_listed=False)
            self._lab.remove_node(name)
            self._journal.resize = replace(resize, has_left=True)
        except FAILURES as error:
            self._journal.resizes_from_s = context.now_s + FAILED_PAUSE_S
            context.record(name, "give-up", f"Its removal has failed: {error}")
        return 0

    def _continue(self, resize: Resize) -> Pause:
        context = self._context
        name = resize.machine
        node = context.api.read_node(name)
        is_listed = any(machine.name == name for machine in self._lab.list_machines())
        if not resize.is_addition and (node is not None or is_listed):
            self._journal.resize = replace(resize, is_addition=True, is_reversal=True)
            return 0
        if node and CORDONED in annotations_of(node) and not context.api.set_cordon(node, is_set=False):
            return 0
        try:
            if resize.is_addition:
                self._lab.set_listed(name, is_listed=True)
                self._lab.deploy(name)
            else:
                if not resize.has_left:
                    self._lab.remove_node(name)
                self._lab.delete(name)
        except FAILURES as error:
            self._fail(resize, str(error))
            return None
        self._journal.resize = None
        self._growth_checked_s = self._spare_checked_s = context.now_s
        if not resize.is_reversal:
            context.record(name, "add" if resize.is_addition else "remove", resize.cause)
        return None

    def _fail(self, resize: Resize, problem: str) -> None:
        context = self._context
        context.note(resize.machine, problem)
        self._journal.resize = replace(resize, failures=resize.failures + 1, failed_s=context.now_s)
        if resize.failures + 1 >= FAILURES_MAX:
            self._journal.resize = None
            self._journal.resizes_from_s = context.now_s + FAILED_PAUSE_S
            change = "deployment" if resize.is_addition else "deletion"
            context.record(resize.machine, "give-up", f"Its {change} has failed: {problem}")
