"""Finds the failures of the masters' own etcd: lost data, a lost quorum, and a full database.

Also names the user that fills any etcd, including an external one.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.heavy_writer import describe_heaviest
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, RESTORE, Finding, describe_lost_quorum
from k8sfromscratch.provisioning.model.decisions.observations import Observed

NEARLY_FULL = 0.9


def advise_on_quota(used_bytes: int) -> str:
    return f"add --quota-backend-bytes={2 * used_bytes} to `etcd_flags` in the file, and {APPLY}"


def advise_on_damage(name: str, machines: Sequence[Observed]) -> str:
    """Returns the remedy for a member whose files are damaged."""
    others = [machine for machine in machines if machine.quota_bytes and machine.name != name]
    if any(other.found and other.found.etcd for other in others):
        return f"stop etcd.service on {name}, move the contents of its /var/lib/etcd away, and {APPLY}"
    return f"first repair the other masters. If that gives etcd no quorum, {RESTORE}" if others else RESTORE


def judge_writers(events: Iterable[Object], now_s: float) -> Iterator[Finding]:
    """`events` are the apiservers' reports of `core.heavy_writer`."""
    if cause := describe_heaviest(events, now_s):
        remedy = (
            "correct or stop this client, or delete objects. The apiserver rejects its writes with 429 before etcd is"
            " full. If the data is needed, raise --quota-backend-bytes of etcd"
        )
        yield Finding("etcd", "", cause, remedy, is_warning=True)


def judge_store(machines: Sequence[Observed], broken: Collection[str]) -> Iterator[Finding]:
    """`broken` are the machines with a known failure."""
    masters = [machine for machine in machines if machine.quota_bytes]
    etcd = next((master.found.etcd for master in masters if master.found and master.found.etcd), None)
    empty = [master.name for master in masters if master.found and not master.found.has_etcd_data]
    if etcd is None:
        if masters:
            yield from _explain_no_quorum(masters, empty, broken)
        return
    yield from (Finding("etcd", name, f"{name} has no data of etcd", APPLY) for name in empty)
    for member in etcd.members:
        name = member.name or member.address
        if all(master.address != member.address for master in masters):
            cause = f"the etcd member {name} is no master of the file"
            yield Finding("etcd", name, cause, "run `kfs cluster apply --prune`", is_warning=member.is_healthy)
        elif member.is_learner:
            yield Finding("etcd", name, f"the etcd member {name} does not vote yet", APPLY)
    quota_bytes = min(master.quota_bytes for master in masters)
    size = f"{etcd.used_bytes / 1e6:.0f} of {quota_bytes / 1e6:.0f} MB"
    if etcd.is_full:
        yield Finding("etcd", "", f"etcd is full ({size}), and rejects all writes", APPLY, is_blocking=True)
    elif etcd.used_bytes > quota_bytes * NEARLY_FULL:
        yield Finding("etcd", "", f"etcd is nearly full ({size})", advise_on_quota(etcd.used_bytes), is_warning=True)


def _explain_no_quorum(masters: Sequence[Observed], empty: list[str], broken: Collection[str]) -> Iterator[Finding]:
    down = [master.name for master in masters if not master.is_reached]
    tolerated = (len(masters) - 1) // 2
    new = [master.name for master in masters if master.is_reached and not master.found and not master.problem]
    failed = [master.name for master in masters if master.name in broken]
    if len(empty) > tolerated:
        remedy = f"{RESTORE}. Without one, and without a master that still has data, no repair exists"
        yield Finding("etcd", "", f"etcd has no quorum, because its data on {', '.join(empty)} are lost", remedy)
    elif len(down) > tolerated > 0:
        yield describe_lost_quorum(down, len(masters))
    elif new and failed == new and len(new) < len(masters):
        remedy = f"start the masters that have left the file. If they are lost, {RESTORE}"
        yield Finding("etcd", "", f"etcd has no quorum, so {', '.join(new)} cannot join it", remedy)
    elif not failed:
        remedy = f"read `journalctl --unit etcd.service` on the masters, and {APPLY}"
        yield Finding("etcd", "", "etcd runs, but does not respond or has no quorum", remedy)
    elif tolerated:
        yield Finding("etcd", "", "etcd has no quorum", f"repair the other failures of {', '.join(failed)}")
