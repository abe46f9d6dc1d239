"""What no call may do to the fake machines. `observe` reads the state before a call, and `check` compares it after it."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.provisioning.members.decisions.topology import EtcdData
from k8sfromscratch.provisioning.rollout.decisions.rollout import APISERVER, ETCD, KUBELET
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.world import World


@dataclass(frozen=True)
class Before:
    quorums: frozenset[int]
    """The IDs of the clusters that have a quorum."""
    stored: frozenset[int]
    """The IDs of the clusters whose data are on any disk."""
    running_data: EtcdData | None
    """The data that the member of the called machine uses."""


def observe(world: World, host: Host) -> Before:
    quorums = frozenset(each.id for each in world.stores.values() if world.has_quorum(each))
    return Before(quorums, _list_stored(world), host.data if ETCD in host.running else None)


def check(world: World, host: Host, method: str, before: Before, pki_directory: Path) -> Iterator[str]:
    """Yields the violations by a call that has changed something."""
    if not any(each.lock for each in world.hosts.values()):
        yield "a machine has changed without the lock"
    if ETCD in host.running and before.running_data not in (None, host.data):
        yield "the data were replaced under a running etcd"
    unfinished = (each for each in _all(world) if each.is_on and each.is_restore_unfinished)
    if method == "use_staged_data" and any(ETCD in each.running for each in unfinished):
        yield "a master has the restored data while an earlier member runs"
    if method in ("switch", "undo"):
        yield from _check_versions(world, host)
    if method == "reset" and not _has_other_lock(world, host):
        return  # the user removes the whole cluster
    if before.stored - _list_stored(world):
        yield "the last copy of etcd's data is gone"
    yield from _check_quorum(world, before)
    yield from _check_keys(world, pki_directory)


def _all(world: World) -> list[Host]:
    return list(world.hosts.values())


def _has_other_lock(world: World, host: Host) -> bool:
    """A machine that leaves a cluster is not locked, and the remaining ones are."""
    return host.lock is None and any(each.lock for each in _all(world))


def _list_stored(world: World) -> frozenset[int]:
    return frozenset(data.cluster_id for host in _all(world) for data in (host.data, *host.data_aside) if data)


def _check_quorum(world: World, before: Before) -> Iterator[str]:
    """A restore and the move to an external etcd stop all members. With fewer than three, each restart interrupts etcd."""
    if world.external or any(each.is_restore_unfinished for each in _all(world)):
        return
    for store in (world.stores[number] for number in before.quorums):
        is_small = len(store.voters) < 3
        if not world.has_quorum(store, may_be_starting=is_small):
            yield "etcd has lost its quorum"


def _check_keys(world: World, pki_directory: Path) -> Iterator[str]:
    for store in (world.stores[number] for number in _list_stored(world)):
        key = store.secret_key
        if not any(key in text for host in _all(world) for text in host.files.values()) and not any(
            key in file.read_text() for file in pki_directory.rglob("*.secret")
        ):
            yield "the key of the Secrets is lost"
    for host in _all(world):
        used = world.find_local_store(host) if APISERVER in host.running else None
        if used and used.secret_key not in ("", *host.running[APISERVER].unit.inputs["secret_keys"]):
            yield f"the apiserver of {host.name} cannot decrypt the Secrets"


def _check_versions(world: World, changed: Host) -> Iterator[str]:
    """Compares the machines of this run. After a failed deployment, the broken one goes back first, also a master."""

    def list_minors(unit: str) -> dict[str, int]:
        codes = {each.name: each.running[unit].code for each in _all(world) if unit in each.running and each.lock}
        return {name: code.minor for name, code in codes.items() if code}

    masters, nodes, journal = list_minors(APISERVER), list_minors(KUBELET), changed.journal
    workers = {name: minor for name, minor in nodes.items() if name not in masters}
    if masters and workers.get(changed.name, 0) > min(masters.values()):
        yield "the worker is newer than a master"
    is_emergency = journal is not None and journal.is_undone and not journal.is_rollback
    if changed.name in masters and not is_emergency and masters[changed.name] < max(workers.values(), default=0):
        yield "the master is older than a worker"
