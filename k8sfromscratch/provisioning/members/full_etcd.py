"""Lets a full etcd accept writes again. It comes before the apiservers' role, because later steps need to write.

    compact ─► defragment one member at a time ─► restart those that need the file's larger quota ─► clear the alarm

The members restart outside of the rollout, so a deployment that rolls back keeps the larger quota.
"""

from collections.abc import Iterator, Mapping

from k8sfromscratch.provisioning.check.decisions.store import NEARLY_FULL, advise_on_quota
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, Procedure, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.members.etcd_steps import POLL_S, SETTLE_S, start_member
from k8sfromscratch.provisioning.model.decisions.findings import advise_on_lost
from k8sfromscratch.provisioning.model.decisions.membership import may_restart
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD
from k8sfromscratch.provisioning.model.decisions.topology import Etcd
from k8sfromscratch.provisioning.plan import CLUSTER, Change
from k8sfromscratch.provisioning.preflight.observed_cluster import observe_cluster, refuse

START_S = 10
"""A member that needs longer may only work after the rollout."""


def _check_quota(master: Machine) -> None:
    etcd = observe_cluster(master.deployment).topology.etcd
    if (
        etcd
        and not etcd.is_full
        and etcd.used_bytes > master.etcd_quota_bytes
        and not master.deployment.is_before_restore
    ):
        refuse(
            [
                Code.ETCD_FULL.mark(
                    f"etcd has more data than the quota of {master.name} allows: {advise_on_quota(etcd.used_bytes)}"
                )
            ]
        )


def _plan(master: Machine) -> Iterator[Change]:
    if (etcd := observe_cluster(master.deployment).topology.etcd) and etcd.is_full:
        yield Change(CLUSTER, "compact", "etcd", "it is full; the earlier versions of objects are deleted")


def _read_members(master: Master) -> Etcd:
    """Waits until this master's member has a leader."""
    for _ in master.deployment.clock.repeat(SETTLE_S * master.data.timeout_factor, POLL_S):
        if etcd := master.remote.read_members():
            return etcd
    raise StepFailed(
        f"etcd is full, and its member on {master.name} has no quorum: run `kfs cluster check`", code=Code.NO_QUORUM
    )


def _observe(deployment: Deployment) -> Mapping[Master, Etcd | None]:
    """If etcd did not respond to the preflight, the roles may have started it, or renewed its certificates."""
    topology = observe_cluster(deployment).topology
    found: Mapping[Master, Etcd | None] = {master: master.installation.etcd for master in deployment.active_masters}
    if topology.is_etcd_unknown and any(machine.data for machine in topology.machines):
        for _ in deployment.clock.repeat(START_S * deployment.data.timeout_factor, POLL_S):
            found = run_on_all(lambda master: master.remote.read_members(), found)
            if all(found.values()):
                break
    return found


def _repair(deployment: Deployment) -> None:
    found = _observe(deployment)
    if not any(etcd and etcd.is_full for etcd in (observe_cluster(deployment).topology.etcd, *found.values())):
        return
    masters = [master for master, etcd in found.items() if etcd]
    if not masters:
        raise StepFailed(
            "etcd is full, and no master of this run has a working member: run `kfs cluster check`", code=Code.NO_QUORUM
        )
    masters[0].remote.compact_store()
    for master in masters:
        try:
            master.remote.defragment_member()
        except StepFailed as error:  # the quota counts only the pages in use
            deployment.report.notify(f"etcd's file keeps its size: {error}")
    used_bytes = _read_members(masters[0]).used_bytes
    if used_bytes > NEARLY_FULL * min(master.etcd_quota_bytes for master in masters):
        problem = f"etcd is compacted, but its objects still need {used_bytes / 1e6:.0f} MB, so it stays full"
        raise StepFailed(f"{problem}: {advise_on_quota(used_bytes)}", code=Code.ETCD_FULL)
    for master in masters:
        if used_bytes > NEARLY_FULL * master.installation.etcd_quota_bytes:
            _restart(master)
    masters[0].remote.clear_space_alarm()
    deployment.irreversible_steps.append("compact etcd")
    deployment.report.notify(f"etcd was full. It now has {used_bytes / 1e6:.0f} MB, and accepts writes again")


def _restart(master: Master) -> None:
    etcd = _read_members(master)
    if not all(may_restart(etcd, member) for member in etcd.members if member.address == master.address):
        down = [member.name for member in etcd.members if not member.is_healthy]
        advice = advise_on_lost(down[0], is_master=True) if down else "add a third master"
        problem = (
            f"etcd is compacted, but stays full. It would lose its quorum while {master.name} gets the larger quota"
        )
        raise StepFailed(f"{problem}: {advice}", code=Code.QUORUM_AT_RISK)
    start_member(master)
    master.deployment.irreversible_steps.append(f"{master.name}: restart {ETCD}")
    _read_members(master)


repair_etcd = Procedure("etcd | Room for writes", _repair, _plan, _check_quota)
"""It follows `join_members`, which can replace a dead member of a full etcd."""
