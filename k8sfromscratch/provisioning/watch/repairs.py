"""Does the steps of `decisions.repairs`, one for each call of `advance`."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import cast

from k8sfromscratch.api.registry import VOLUME_ATTACHMENTS
from k8sfromscratch.core.node_failures import is_agreed_unreachable
from k8sfromscratch.machine_tool.nodes import CORDONED
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.watch.context import FAILURES, Context, Lab, Pause
from k8sfromscratch.provisioning.watch.decisions import repairs
from k8sfromscratch.provisioning.watch.decisions.repairs import Machine, Phase, Repair, Step

POLL_S = 0.25
CONFIRMED_S = 5.0
"""An older confirmation does not justify the taint, because this process may have been paused."""
NEEDS_LOCK = (Step.FENCE, Step.START, Step.DELETE, Step.DEPLOY, Step.GIVE_UP)


class Repairs:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._journal = context.journal
        self._site = context.site
        self._lab = cast(Lab, context.site)
        self._deferred_s: dict[str, float] = {}
        """A machine that etcd cannot spare is considered again at this time, so that other commands get the lock."""
        self._search_s: dict[str, float] = {}
        """The time of each machine's next search for data."""

    def advance(self, machines: Sequence[Machine]) -> Pause:
        journal = self._journal
        down = {machine.name: machine for machine in machines if not machine.is_up}
        journal.given_up = [name for name in journal.given_up if name in down]
        if journal.repair is None:
            return self._select(machines)
        machine = next((machine for machine in machines if machine.name == journal.repair.machine), None)
        if machine is None:  # the user has removed it
            journal.repair = None
            return 0
        return self._continue(journal.repair, machine, machines)

    def _select(self, machines: Sequence[Machine]) -> Pause:
        context = self._context
        now_s = context.now_s
        for machine in machines:
            if machine.is_fenced:  # the journal was lost
                self._journal.repair = repairs.begin(machine, now_s).enter(Phase.EVACUATE, now_s)
                return 0
            if not repairs.has_failed(machine, now_s):
                context.note(machine.name, "")
            elif machine.name not in self._journal.given_up and now_s >= self._deferred_s.get(machine.name, 0):
                try:
                    if self._is_selected(machine, machines):
                        return self._begin(machine, machines) if context.is_locked else context.lock(machines)
                except FAILURES as error:
                    context.note(machine.name, f"left alone: {error}")
                    self._deferred_s[machine.name] = now_s + repairs.RETRY_S
        return None

    def _is_selected(self, machine: Machine, machines: Sequence[Machine]) -> bool:
        name = machine.name
        now_s = self._context.now_s
        restraint = repairs.explain_restraint(machine, machines, now_s, self._site.boot_s, CORDONED)
        if restraint or self._site.is_suspended(name):
            self._context.note(name, f"left alone: {restraint or 'it is suspended'}")
        elif not is_agreed_unreachable(machine.node or {}) and self._site.responds(name):
            raise StepFailed("it responds to SSH, so only its kubelet and its pings fail")
        elif not self._site.has_fence(name):
            self._give_up(name, "It is unreachable, and the cluster file has no `fence` for it.")
        elif len(repairs.list_recent(self._journal.began_s.get(name, ()), now_s)) >= repairs.REPAIRS_MAX:
            self._give_up(name, f"It has failed again after {repairs.REPAIRS_MAX} repairs within an hour.")
        else:
            return True
        return False

    def _begin(self, machine: Machine, machines: Sequence[Machine]) -> Pause:
        self._require_quorum(machine, machines)
        now_s = self._context.now_s
        journal = self._journal
        journal.began_s[machine.name] = [*repairs.list_recent(journal.began_s.get(machine.name, ()), now_s), now_s]
        journal.repair = repairs.begin(machine, now_s)
        return 0

    def _require_quorum(self, machine: Machine, machines: Sequence[Machine]) -> None:
        if machine.is_master and self._site.has_own_etcd:
            masters = [master for master in machines if master.is_master]
            others = [master.name for master in masters if master.name != machine.name and master.is_up]
            if not repairs.keeps_quorum(self._site.count_healthy_members(others), len(masters)):
                raise StepFailed("etcd would have no quorum without it", code=Code.QUORUM_AT_RISK)

    def _continue(self, repair: Repair, machine: Machine, machines: Sequence[Machine]) -> Pause:
        context = self._context
        api = context.api
        is_empty = machine.is_fenced and repairs.is_evacuated(
            machine.name, api.list_pods(machine.name), api.list_objects(VOLUME_ATTACHMENTS)
        )
        step = repairs.choose_step(
            repair,
            machine,
            context.now_s,
            is_empty=is_empty,
            seen_since_s=context.seen_since_s,
            boot_s=self._site.boot_s,
        )
        if step is Step.WAIT:
            return POLL_S if machine.is_fenced else None
        if step in NEEDS_LOCK and not context.is_locked:
            return context.lock(machines)
        try:
            self._perform(step, repair, machine, machines)
        except FAILURES as error:
            cause = f"The step `{repair.phase.value}` has failed: {error}"
            context.note(machine.name, cause)
            if step is Step.START:
                self._fail_boot(repair, machine, cause)
            else:
                failures = repair.failures + 1
                cause = cause if failures == repairs.FAILURES_MAX else repair.cause
                self._journal.repair = replace(repair, cause=cause, since_s=context.now_s, failures=failures)
        return 0

    def _perform(self, step: Step, repair: Repair, machine: Machine, machines: Sequence[Machine]) -> None:
        context = self._context
        journal = self._journal
        name = machine.name
        if step in NEEDS_LOCK and self._site.is_suspended(name):
            step = Step.FINISH
        match step:
            case Step.FENCE:
                self._require_quorum(machine, machines)
                self._fence(machine)
            case Step.RECORD_FENCE:
                journal.repair = repair.enter(Phase.EVACUATE, context.now_s)
                context.record(name, "fence", repair.cause)
            case Step.RELEASE:
                context.api.set_taint(machine.node or {}, is_set=False)
            case Step.RECORD_RELEASE:
                journal.repair = repairs.follow_release(repair, context.now_s)
                context.record(name, "release", "The taint out-of-service is no longer needed.")
            case Step.CANCEL:
                journal.repair = repair.enter(Phase.START, context.now_s)
            case Step.START:
                self._site.start(name)
                journal.repair = replace(repair.enter(Phase.BOOT, context.now_s), renewal=machine.renewal)
                context.record(name, "start", repair.cause)
            case Step.FAIL_BOOT:
                self._fail_boot(repair, machine, f"Its kubelet has not reported within {self._site.boot_s:g} s.")
            case Step.DELETE:
                self._require_quorum(machine, machines)
                if obstacle := self._explain_no_replacement(machine):
                    raise StepFailed(obstacle)
                self._lab.delete(name)
                journal.repair = repair.enter(Phase.DEPLOY, context.now_s)
            case Step.DEPLOY:
                self._lab.deploy(name)
                journal.repair = repair.enter(Phase.BOOT, context.now_s)
                context.record(name, "replace", repair.cause)
            case Step.GIVE_UP:
                with suppress(*FAILURES):  # a cut may have worked without its confirmation
                    self._site.start(name)
                self._give_up(name, repair.cause)
            case Step.FINISH:
                journal.repair = None
                context.note(name, "it is back" if machine.is_up else "its repair has ended")

    def _fence(self, machine: Machine) -> None:
        """The controllers change the node at the same time, so a conflict must not repeat a slow fence."""
        context = self._context
        self._site.fence(machine.name)
        confirmed_s = context.now_s
        for _ in context.clock.repeat(CONFIRMED_S, 0):
            node = context.api.read_node(machine.name)
            if node is None or replace(machine, node=node).is_up or context.now_s > confirmed_s + CONFIRMED_S:
                return
            if context.api.set_taint(node, is_set=True):
                return

    def _fail_boot(self, repair: Repair, machine: Machine, cause: str) -> None:
        is_last = repair.failed_boots + 1 == repairs.BOOTS_MAX
        obstacle = self._explain_no_replacement(machine) if is_last else ""
        self._journal.repair = repairs.follow_failed_boot(repair, cause, self._context.now_s, may_replace=not obstacle)
        if self._journal.repair is None:
            self._give_up(machine.name, f"{cause} It is not replaced, because {obstacle}." if obstacle else cause)

    def _give_up(self, name: str, cause: str) -> None:
        self._journal.repair = None
        self._journal.given_up.append(name)
        self._context.record(name, "give-up", cause)

    def _explain_no_replacement(self, machine: Machine) -> str:
        name = machine.name
        if not self._site.can_create:
            return "kfs cannot create your own machines"
        if self._journal.given_up:
            return f"{self._journal.given_up[0]} does not start either"
        is_empty = repairs.is_known_empty(machine, self._journal.empty_s.get(name))
        if not is_empty or self._lab.may_hide_data(name) or name in self._context.list_volume_holders():
            return "it may have volumes, deleted volumes or backups"
        try:
            self._lab.check_deployment()
        except FAILURES as error:
            return str(error)
        return ""

    def search_for_data(self, machines: Sequence[Machine]) -> None:
        """Keeps `empty_s` current. It asks one machine in each call, because a dead one delays its own fence."""
        context = self._context
        holders = context.list_volume_holders()
        empty_s = self._journal.empty_s
        for name in empty_s.keys() - ({machine.name for machine in machines} - holders):
            del empty_s[name]
        now_s = context.now_s
        for machine in machines:
            name = machine.name
            if machine.is_up and name not in holders and now_s > self._search_s.get(name, 0):
                self._search_s[name] = now_s + repairs.RETRY_S
                with suppress(*FAILURES):
                    if self._lab.has_data(name):
                        empty_s.pop(name, None)
                    else:
                        empty_s[name] = now_s
                    self._search_s[name] = now_s + repairs.INVENTORY_S
                return
