"""What no call and no run may do to the fake machines. They notice a missing safety step also without a test for it.

`observe` reads the state before a call, and `check` compares it after it. `check_run` does the same for a whole run.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET
from k8sfromscratch.provisioning.model.decisions.topology import EtcdData
from tests.support.fake_machines.artifacts import ADDONS_IMAGE
from tests.support.fake_machines.fast_keys import read_tree
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.processes import CACHED_MAX, Process
from tests.support.fake_machines.world import World

LASTING_KEYS = ("ca.key", "sa.key", ".secret")
"""The ends of the names of the keys that no new one can replace."""
SECRET_MARKS = ("PRIVATE KEY", "client-key-data:", "secretbox:")


@dataclass(frozen=True)
class Before:
    quorums: frozenset[int]
    """The IDs of the clusters that have a quorum."""
    stored: frozenset[int]
    """The IDs of the clusters whose data are on any disk."""
    running_data: EtcdData | None
    """The data that the member of the called machine uses."""
    processes: Mapping[str, Process]
    volumes: frozenset[bytes]
    """The contents on the called machine, also of the volumes that are set aside."""


def observe(world: World, host: Host) -> Before:
    quorums = frozenset(each.id for each in world.stores.values() if world.has_quorum(each))
    running_data = host.data if ETCD in host.running else None
    return Before(quorums, _list_stored(world), running_data, dict(host.running), _list_volumes(host))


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
    yield from _check_restarts(host, method, before)
    for path, text in host.files.items():
        if path in host.modes and _is_secret(text) and not host.modes[path][0].endswith("00"):
            yield f"other users can read {path}"
    if method == "reset" and not _has_other_lock(world, host):
        return  # the user removes the whole cluster
    if before.stored - _list_stored(world):
        yield "the last copy of etcd's data is gone"
    if before.volumes - _list_volumes(host):
        yield "the files of a volume were deleted"
    yield from _check_quorum(world, before)
    yield from _check_keys(world, pki_directory)


def check_run(
    world: World,
    addresses: Sequence[str],
    addons_before: Mapping[int, str],
    keys_before: Mapping[str, bytes],
    home: Path,
) -> Iterator[str]:
    """Yields the violations by a run on the machines with these addresses.

    The other arguments are the version of the add-ons in each store, and the files in the control host's `home`.
    """
    upgraded = [store for store in world.stores.values() if addons_before.get(store.id) not in (None, "", store.addons)]
    for store in upgraded:
        for host in filter(None, map(world.find_host, addresses)):
            if KUBELET in host.running and f"{ADDONS_IMAGE}:{store.addons}" not in host.images:
                yield f"the add-ons have an image that {host.name} lacks"
    keys = read_tree(home)
    for name, content in keys_before.items() - keys.items():
        if name.endswith(LASTING_KEYS) and content not in keys.values():
            yield f"the control host has lost its key {name}"
    for name, content in keys.items() - keys_before.items():
        if _is_secret(content.decode(errors="replace")) and (home / name).stat().st_mode & 0o077:
            yield f"other users of the control host can read {name}"


@lru_cache(maxsize=CACHED_MAX)
def _is_secret(text: str) -> bool:
    return any(mark in text for mark in SECRET_MARKS)


def _list_volumes(host: Host) -> frozenset[bytes]:
    return frozenset((*host.volumes.values(), *host.volumes_aside))


def _check_restarts(host: Host, method: str, before: Before) -> Iterator[str]:
    for name, process in host.running.items():
        earlier = before.processes.get(name, process)
        if earlier is process or earlier.lacks_files:
            continue
        if method.startswith("role "):
            yield f"a role has restarted {name}, which it does on all machines at once"
        has_other_driver = earlier.unit.flags.get("cgroup-driver") != process.unit.flags.get("cgroup-driver")
        if method == "switch" and has_other_driver and not (host.journal and host.journal.is_drained):
            yield "the kubelet has another cgroup driver than its containers, because the node was not drained"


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


def _has_key(host: Host, key: str) -> bool:
    return key in host.files.get(layout.ENCRYPTION, "") or any(key in text for text in host.files.values())


def _check_keys(world: World, pki_directory: Path) -> Iterator[str]:
    for store in (world.stores[number] for number in _list_stored(world)):
        key = store.secret_key
        if not any(_has_key(host, key) for host in _all(world)) and not any(
            key in file.read_text() for file in pki_directory.rglob("*.secret")
        ):
            yield "the key of the Secrets is lost"
    for host in _all(world):
        used = world.find_local_store(host) if APISERVER in host.running else None
        if used and used.secret_key not in ("", *host.running[APISERVER].secret_keys):
            yield f"the apiserver of {host.name} cannot decrypt the Secrets"


def _check_versions(world: World, changed: Host) -> Iterator[str]:
    """Compares the working machines of this run. After a failed deployment, the broken one rolls back first, also a master."""

    def list_minors(unit: str) -> dict[str, int]:
        working = [each for each in _all(world) if each.lock and each.responds and not each.has_hung_disk]
        codes = {each.name: each.running[unit].code for each in working if unit in each.running}
        return {name: code.minor for name, code in codes.items() if code}

    masters, nodes, journal = list_minors(APISERVER), list_minors(KUBELET), changed.journal
    workers = {name: minor for name, minor in nodes.items() if name not in masters}
    if masters and workers.get(changed.name, 0) > min(masters.values()):
        yield "the worker is newer than a master"
    is_emergency = journal is not None and journal.is_undone and not journal.is_rollback
    if changed.name in masters and not is_emergency and masters[changed.name] < max(workers.values(), default=0):
        yield "the master is older than a worker"
