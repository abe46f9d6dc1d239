"""Disturbs the pods of nodes, and waits until their workloads are as ready as before. All functions raise StepFailed.

    `Disruption.evict` or `.record` ─► reboot, restart, move or removal ─► `.wait` ─► next step ─► `confirm_workloads`

The record is a ConfigMap, and remains until a command has seen all its workloads return. A command therefore does not
succeed while the pods of an interrupted one are down. It can still make the changes that repair them.
"""

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress

from k8sfromscratch.machine_tool.nodes import DISRUPTED
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Master, Procedure
from k8sfromscratch.provisioning.cluster.losses import select_working
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.disruption.drain import cordon, drain
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions import workloads
from k8sfromscratch.provisioning.model.decisions.workloads import Missing, Places, Pod, PodTest, Record, Workloads
from k8sfromscratch.provisioning.notices import abbreviate, logger, report_activity

RETURN_S = 600
"""A pod may have to pull its image or to replay a log. The masters' `timeout_factor` multiplies all these times."""
STUCK_S = 60
"""A pod that has no node for this long does not get one by waiting."""
REPLICA_S = 120
"""How long an eviction waits for a replica on another node."""
POLL_S = 1.0
ADVICE = (
    "Repair these workloads (see `kubectl describe pod`), or scale them down. Then run `kfs cluster apply`. To accept"
    f" their present state instead, first run `kubectl --namespace kube-system delete configmap {DISRUPTED}`"
)


def _select_pods(nodes: Collection[str], only: Collection[str] | None) -> PodTest:
    names = {*nodes}
    return lambda pod: pod.node in names and (only is None or pod.name in only)


class Disruption:
    """One step that disturbs the pods of a node or of a batch of nodes, or `only` the pods with these names."""

    def __init__(
        self, deployment: Deployment, api: MasterRemote, *nodes: str, only: Collection[str] | None = None
    ) -> None:
        self._deployment = deployment
        self._api = api
        self._nodes = nodes
        self._only = only
        self._is_disturbed = _select_pods(nodes, only)
        self._affected: Record = {}
        self._places: Places = {}
        self._pods_before: Sequence[Pod] = ()

    def record(self, found: Workloads | None = None) -> None:
        """Stores the readiness of the workloads, which the caller may have just `found`. The step evicts no pod."""
        self._store(found or self._api.read_workloads([]), ())

    def evict(self, *, closed: Collection[str] = (), lost_claims: Collection[str] = ()) -> None:
        """Records the workloads, cordons the nodes, and evicts their pods. Refuses to stop the last ready replica.

        `closed` are further nodes to which no pod may move. The user has agreed to lose the data of `lost_claims`, so
        the workloads that need them do not return.
        """
        found = self._wait_for_replicas({*self._nodes, *closed})
        self._store(found, workloads.list_users(found, lost_claims))
        report_activity(f"{abbreviate(self._nodes)}: evicting pods")
        others = [name for name in closed if name not in self._nodes]
        cordon(self._api, *others)
        try:
            drain(self._api, *self._nodes, only=None if self._only is None else [*self._only])
        except StepFailed:
            uncordon_all(self._api, others)
            raise

    def _wait_for_replicas(self, closed: Collection[str]) -> Workloads:
        factor = self._deployment.data.timeout_factor
        for _ in self._deployment.clock.repeat(REPLICA_S * factor, POLL_S * factor):
            found = self._api.read_workloads([])
            if not (risks := workloads.list_at_risk(found, self._is_disturbed)):
                return found
            for name in {*found.drained} - {*closed}:  # the replica may wait for the node of an interrupted command
                self._api.uncordon(name)
        nodes = dict.fromkeys(pod.node for key in risks for pod in found.by_key[key].ready_pods)
        title = Code.WORKLOAD_AT_RISK.mark(
            f"{', '.join(nodes)} keeps its pods, because it has the last ready replica of:"
        )
        advice = (
            "Repair the other replicas, or scale these workloads to 1 to accept their outage. Then repeat the command"
        )
        raise StepFailed("\n  - ".join((title, *risks.values())) + f"\n{advice}")

    def _store(self, found: Workloads, abandoned: Collection[str]) -> None:
        def keep(record: Record) -> Record:
            return {key: readiness for key, readiness in record.items() if key not in abandoned}

        deployment = self._deployment
        self._pods_before = found.pods
        self._affected = keep(workloads.select_affected(found, self._is_disturbed))
        deployment.disrupted = keep(workloads.merge_records(deployment.disrupted, self._affected))
        self._places = workloads.locate_ready_pods(found, self._affected, {})
        deployment.places = workloads.locate_ready_pods(found, self._affected, deployment.places)
        stored = keep(workloads.merge_records(found.record, self._affected))
        if stored != found.record:
            self._api.write_workload_record(stored)

    def wait(self) -> None:
        """Waits for the workloads after their eviction."""
        _wait(self._deployment, self._api, self._affected, lambda pod: pod.is_ready)

    def wait_after_reboot(self) -> None:
        """A pod that has stayed on its node counts only when the kubelet has reported new containers."""
        ended = {pod.containers for pod in self._pods_before if pod.node in self._nodes} - {""}
        self._wait_without_lost(lambda pod: pod.is_ready and pod.containers not in ended)

    def wait_after_restart(self) -> None:
        """Judges only the nodes' own pods. Other nodes may not reach the API until their own restart."""
        nodes = {*self._nodes}
        elsewhere = {pod.name for pod in self._pods_before if pod.is_ready and pod.node not in nodes}
        self._wait_without_lost(lambda pod: pod.is_ready or pod.name in elsewhere)

    def _wait_without_lost(self, counts: PodTest) -> None:
        _wait(self._deployment, self._api, self._affected, counts, self._places)

    def wait_before_removal(self) -> None:
        _wait(self._deployment, self._api, self._affected, lambda pod: pod.is_ready or workloads.waits_for_removal(pod))


def _excuse_lost(deployment: Deployment, found: Workloads, record: Record, places: Places) -> tuple[Workloads, Record]:
    """First tests the workers that are not ready. One that has died meanwhile would otherwise fail the wait."""
    pods = (pod for key in record.keys() & found.by_key.keys() for pod in found.by_key[key].pods)
    down = {pod.node for pod in pods if pod.is_node_down}
    select_working([machine for machine in deployment.machines if machine.name in down and machine.is_active])
    return workloads.excuse_lost(found, record, places, {machine.name for machine in deployment.lost})


def _wait(
    deployment: Deployment, api: MasterRemote, record: Record, counts: PodTest, places: Places | None = None
) -> None:
    """A workload that has returned once is not tested again. With `places`, the pods of lost workers need not return."""
    clock = deployment.clock
    factor = deployment.data.timeout_factor
    began_s = changed_s = clock.monotonic()
    missing = {key: Missing(workloads.describe(key), is_stuck=False) for key in record}
    api_problem = ""
    for _ in clock.repeat(RETURN_S * factor, POLL_S * factor) if record else ():
        try:
            found = api.read_workloads([*missing])
        except StepFailed as error:  # the apiserver may still be starting
            api_problem = f"the workloads cannot be read: {error}"
            continue
        api_problem = ""
        expected: Record = {key: record[key] for key in missing}
        if places is not None:
            found, expected = _excuse_lost(deployment, found, expected, places)
        missing = workloads.list_unreturned(found, expected, counts)
        if not missing:
            return
        report_activity(f"Waiting for {abbreviate([*map(workloads.describe, missing)])}")
        if not all(workload.is_stuck for workload in missing.values()):
            changed_s = clock.monotonic()
        if clock.monotonic() - changed_s > STUCK_S * factor:
            break
    if missing:
        title = Code.WORKLOADS_MISSING.mark(
            f"these workloads are not as ready as before, after {clock.monotonic() - began_s:.0f} s:"
        )
        lines = [*(workload.text for workload in missing.values()), *filter(None, [api_problem])]
        raise StepFailed("\n  - ".join((title, *lines)) + f"\n{ADVICE}")


def uncordon_all(api: MasterRemote, names: Iterable[str]) -> list[str]:
    """Lets nodes accept pods again after a failure. Returns those that stay cordoned."""
    remaining = []
    for name in names:
        try:
            api.uncordon(name)
        except StepFailed:
            remaining.append(name)
    return remaining


def find_master(deployment: Deployment) -> Master | None:
    """Returns an installed master, also one that `--limit` excludes. It prefers one whose apiserver has responded."""
    usable = []
    for master in deployment.masters:
        with suppress(StepFailed):
            if not (master.is_unreachable or master.is_absent) and (master.is_active or master.installation.api):
                usable.append((master.installation.api is None, master))
    return min(usable, key=lambda pair: pair[0])[1] if usable else None


def record_if_possible(deployment: Deployment, *nodes: str, found: Workloads | None = None) -> Disruption | None:
    """Returns None if the API does not work. A restart that keeps the pods must still run, because it may repair that."""
    if not nodes or (master := find_master(deployment)) is None:
        return None
    disruption = Disruption(deployment, master.remote, *nodes)
    try:
        disruption.record(found)
    except StepFailed as error:
        logger.info(f"{', '.join(nodes)}: the workloads cannot be recorded: {error}")
        return None
    return disruption


def note_interruptions(
    deployment: Deployment, node: str, step: str, only: Collection[str] | None = None, *, is_drained: bool = True
) -> None:
    """Adds the workloads that `step` interrupts to the plan of a dry run. `step` is a noun, such as `the reboot`."""
    if not deployment.is_dry or (master := find_master(deployment)) is None:
        return
    try:
        found = deployment.remember(note_interruptions, lambda: master.remote.read_workloads([]))
    except StepFailed:
        deployment.report.notes.append("The apiserver does not respond, so the interrupted workloads are unknown")
        return
    if names := workloads.list_interrupted(found, _select_pods([node], only), is_drained=is_drained):
        deployment.report.notes.append(
            f"{node}: {step} interrupts {', '.join(names)}, because no other node has a ready replica"
        )


def wait_for_disrupted(deployment: Deployment) -> None:
    """Waits for all workloads that this run has disturbed, and leaves out the workers that have died meanwhile."""
    if deployment.disrupted and (master := find_master(deployment)):
        _wait(deployment, master.remote, deployment.disrupted, lambda pod: pod.is_ready, deployment.places)


def confirm(deployment: Deployment) -> None:
    """Waits for all recorded workloads, also for those of an earlier command, and deletes the record.

    It keeps the workloads whose evicted pods wait for a lost worker, so that the next command waits for them.
    """
    master = find_master(deployment)
    if master is None:
        return
    api = master.installation.api
    if not deployment.disrupted and api is not None and not api.has_disrupted_workloads:
        return
    stored = master.remote.read_workload_record()
    record = workloads.merge_records(stored, deployment.disrupted)
    lost = {machine.name for machine in deployment.lost}
    _wait(deployment, master.remote, record, lambda pod: pod.is_ready, deployment.places if lost else None)
    remaining = {}
    if lost:
        found = master.remote.read_workloads([])
        missing = workloads.list_missing(found, record, lambda pod: pod.is_ready or pod.node in lost)
        remaining = {key: record[key] for key in missing}
    if stored != remaining:
        master.remote.write_workload_record(remaining)


confirm_workloads = Procedure("Checks | The workloads are as ready as before", confirm)
"""It ends each deploy that can disturb pods."""
