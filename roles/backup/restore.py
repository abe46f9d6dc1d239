"""Deploy that puts a backup's data and keys in place. The ordinary deployment then starts the cluster.

    pyinfra INVENTORY k8sfromscratch.roles.backup.restore.restore file=cluster.age identity=backup.key
    pyinfra INVENTORY deploy.py

`core.lifecycle.backups` has the conditions and the order of the steps, and `rehearsal` runs the checks of that deployment
before them. The machines can be new. All data stay within /var/lib/etcd, which can be a disk of its own:

    restored/db/        the new database, until all masters have it
    before-TIME/        the earlier database and log
    restore-unfinished  makes the preflight refuse a deployment while some masters have old data and others new
"""

import json
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from pyinfra.api import Host
from pyinfra.context import host, inventory

from k8sfromscratch.core.lifecycle.backups import (
    STEPS,
    Restore,
    Target,
    choose_bump,
    find_restore_problems,
    format_time,
)
from k8sfromscratch.core.lifecycle.keys import REVOCATIONS, KeySet
from k8sfromscratch.core.lifecycle.restored_keys import list_other_keys, select_restored_keys
from k8sfromscratch.core.lifecycle.revocations import select_restored_revocations
from k8sfromscratch.provisioning.artifacts.environment import VENV
from k8sfromscratch.provisioning.backup.authorities import has_common_authority
from k8sfromscratch.provisioning.backup.opening import VERSION, Backup, archive, open_backup
from k8sfromscratch.provisioning.backup.restored_data import build_members
from k8sfromscratch.provisioning.keys import install_key_set, read_key_set
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.backup.rehearsal import list_obstacles, rehearse_deployment
from k8sfromscratch.roles.lib import tasks
from k8sfromscratch.roles.lib.cluster import API_PORT, get_setting, masters, node_of, nodes
from k8sfromscratch.roles.lib.etcd_members import build_peer_url
from k8sfromscratch.roles.lib.installed_code import RELEASES
from k8sfromscratch.roles.lib.lock import hold_lock
from k8sfromscratch.roles.lib.remote import StepFailed, run_on, run_on_all
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.lib.services import UNIT_DIRECTORY
from k8sfromscratch.roles.lib.tasks import (
    DATA,
    DEFAULTS,
    EXTERNAL_ETCD,
    UNFINISHED,
    build_data_move,
    build_move,
    build_removal,
)
from k8sfromscratch.roles.pki import ENCRYPTION_CONFIGURATION, REMOTE
from k8sfromscratch.roles.pki.copies import COPY, read_masters_keys
from k8sfromscratch.roles.preflight.known_machines import read_known_machines
from k8sfromscratch.roles.preflight.survey import get_survey
from k8sfromscratch.roles.reset import RECORD, build_script

STAGED = f"{DATA}/restored"
CONTROL_PLANE = ("kube-controller-manager", "kube-scheduler", "kube-apiserver", "etcd")
NODE_SERVICES = ("kubelet", "kube-proxy", "flanneld", "apiserver-balancer")
"""The deployment starts them at once with the new addresses and keys. Pods keep running meanwhile."""
PORTS = (2379, 2380, API_PORT)
CONNECT_S = 2


@role("Restore", data_defaults=DEFAULTS)
def restore(file: str, identity: str = "", replace_keys: bool = False, ignore_addresses: Sequence[str] = ()) -> None:
    """Replaces the cluster's state by that of the backup `file`.

    `identity` is the file of the private key; a passphrase is in the variable KFS_BACKUP_PASSPHRASE. `replace_keys`
    allows a backup whose keys differ from the machines'. `ignore_addresses` are those of earlier masters that another
    cluster now uses.
    """
    hold_lock()
    rehearse_deployment()

    def run() -> None:
        with open_backup(Path(file).expanduser(), identity) as backup:
            _restore(
                backup, replace_keys, [ignore_addresses] if isinstance(ignore_addresses, str) else ignore_addresses
            )

    tasks.run_task("Replace the data and the keys", run)


def _restore(backup: Backup, may_replace_keys: bool, ignored: Sequence[str]) -> None:
    now, directory, manifest = datetime.now(UTC), Path(host.data.pki_directory), backup.manifest
    connected, connected_masters = tasks.list_connected(), tasks.list_connected("masters")
    saved_nodes = {**manifest.masters, **manifest.workers}
    lost_nodes = sorted(saved_nodes.keys() - {node.name for node in nodes()})
    own_keys, copies = read_key_set(directory), run_on_all(read_masters_keys, connected)
    revoked = _collect_revocations([backup.keys, *copies.values(), own_keys], lost_nodes, now)
    data = build_members(
        backup.folder / archive.SNAPSHOT,
        backup.folder,
        {node.name: build_peer_url(node.address) for node in masters()},
        bump=choose_bump(backup.revision, now),
        lost_nodes=lost_nodes,
        revoked=revoked,
    )

    def read_target(machine: Host) -> Target:
        name, is_master = node_of(machine).name, "masters" in machine.groups
        if machine not in connected:
            return Target(name, is_master, is_reached=False)
        other = list_other_keys(copies[machine], backup.keys)
        authority = tasks.read_text(machine, f"{REMOTE}/ca.crt")
        if not other and authority and not has_common_authority(authority, backup.keys.files["ca.crt"]):
            other = ["ca.crt"]
        free = run_on(machine, f"d={DATA}; [ -d $d ] || d=/var/lib; df -PB1 $d/ | tail -n 1").stdout.split()[-3]
        return Target(name, is_master, free_bytes=int(free), other_keys=other)

    targets = [*run_on_all(read_target, list(inventory)).values()]
    targets.append(Target(str(directory), False, other_keys=list_other_keys(own_keys, backup.keys)))
    found = Restore(
        targets,
        data.size_bytes + max(file.stat().st_size for file in data.files.values()),
        manifest.version,
        VERSION,
        manifest.settings,
        tasks.describe_cluster()["settings"],
        _find_serving(_list_earlier_masters(backup, connected) - set(ignored), connected),
        bool(get_setting("external_etcd")),
        may_replace_keys,
    )
    kept_nodes = {name: address for name, address in saved_nodes.items() if name not in lost_nodes}
    if problems := [*find_restore_problems(found), *list_obstacles(kept_nodes)]:
        raise StepFailed("\n  - ".join(("the restore stops before any change:", *problems)))
    aside, has_other_keys = f"before-{format_time(now)}", any(target.other_keys for target in targets)
    keys = select_restored_keys(backup.keys, [own_keys, *copies.values()])
    if revoked:
        keys = replace(keys, files={**keys.files, REVOCATIONS: json.dumps(revoked, indent=1)})

    def on_masters(command: str) -> object:
        return run_on_all(lambda each: run_on(each, f"{command} && sync {DATA}"), connected_masters)

    steps: dict[str, Callable[[], object]] = {
        "stage data": lambda: run_on_all(partial(_stage, files=data.files), connected_masters),
        "block deployments": lambda: on_masters(f"touch {UNFINISHED}"),
        "stop": lambda: run_on_all(_stop, connected),
        "install keys": lambda: install_key_set(directory, keys),
        "set aside": lambda: run_on_all(partial(_set_aside, aside, has_other_keys), connected),
        "use data": lambda: on_masters(f"mv -T {STAGED}/db {DATA}/db && rmdir {STAGED}"),
        "allow deployments": lambda: on_masters(f"rm {UNFINISHED}"),
    }
    for step in STEPS:
        steps[step]()

    notify(
        f"Restored the state of {manifest.created:%Y-%m-%d %H:%M:%S %Z} at revision {data.revision}, without the contents"
        f" of volumes. If a master had data, they are now in {DATA}/{aside}."
    )
    if lost_nodes:
        notify(
            f"Left out the nodes {', '.join(lost_nodes)}, which the list lacks, and their pods. They are locked out."
        )
    if has_other_keys:
        notify("The cluster has the backup's keys again. If they were replaced after a leak, run `kfs cluster rotate`.")


def _collect_revocations(copies: Sequence[KeySet | None], lost_nodes: Sequence[str], now: datetime) -> dict[str, str]:
    survey, files = get_survey(), [keys.files for keys in copies if keys]
    earlier = [*lost_nodes, *(each.name for each in survey.known)]
    try:
        return select_restored_revocations(files, survey.revoked, earlier, [node.name for node in nodes()], now)
    except ValueError as error:
        raise StepFailed(f"the restore stops before any change: {error}") from error


def _list_earlier_masters(backup: Backup, connected: list[Host]) -> set[str]:
    """Returns the addresses of masters that the backup, this host or a machine knows, and that the list lacks."""
    known = {*backup.manifest.masters.values(), *(each.address for each in read_known_machines() if each.was_master)}
    command = f"grep -hs -e --backends= {UNIT_DIRECTORY}/apiserver-balancer.service; true"
    for result in run_on_all(lambda each: run_on(each, command), connected).values():
        known |= set(re.findall(r"\d+(?:\.\d+){3}", result.stdout))
    return known - {address for each in connected for address in (node_of(each).address, *node_of(each).ips)}


def _find_serving(addresses: set[str], connected: list[Host]) -> list[str]:
    """Returns the addresses at which any machine reaches etcd or an apiserver."""
    if not addresses:
        return []
    probe = f"timeout {CONNECT_S} bash -c ': </dev/tcp/$0/$1' $a $p 2>/dev/null && echo $a"
    command = (
        f"command -v bash timeout >/dev/null || exit; for a in {shlex.join(sorted(addresses))}; do"
        f" for p in {' '.join(map(str, PORTS))}; do ( {probe} ) & done; done; wait"
    )
    results = run_on_all(lambda each: run_on(each, command), connected)
    return sorted({address for result in results.values() for address in result.stdout.split()})


def _stage(master: Host, files: Mapping[str, Path]) -> None:
    """On a new machine, the files belong to root until systemd gives the directory to the user etcd."""
    run_on(
        master, f"if [ -d {RECORD} ]; then cat >/dev/null; else sh; fi", stdin=build_script()
    )  # otherwise `reset` would keep the data as the user's
    run_on(master, f"umask 077; rm -rf {STAGED} && mkdir -p {STAGED}/db")
    try:
        tasks.upload(master, files[node_of(master).name], f"{STAGED}/data.gz")
        run_on(
            master,
            f"umask 077; cd {STAGED} && gzip -dc data.gz > db/data.mdb && rm data.gz"
            f" && chown -R --reference={DATA} . && sync db/data.mdb db . ..",
            timeout_s=tasks.TRANSFER_S,
        )
    except StepFailed:
        run_on(master, f"rm -rf {STAGED}", check=False)
        raise


def _stop(machine: Host) -> None:
    """A worker of the list can be an earlier master. No rollback may bring units from before the restore back."""
    forget = f"rm -rf {RELEASES} {VENV}.undo {VENV}.previous && mkdir -p {RELEASES} && touch {RELEASES}/restored"
    run_on(machine, forget)
    run_on(machine, build_removal(CONTROL_PLANE, stopped=NODE_SERVICES))


def _set_aside(aside: str, has_other_keys: bool, machine: Host) -> None:
    """The masters' copy of the keys always goes, because it names the earlier machines. The kubelet returns to the
    certificate of the deployment, because its node may get another name.
    """
    run_on(machine, "rm -f /var/lib/kubelet/pki/kubelet-*-current.pem")
    keys = [
        COPY,
        EXTERNAL_ETCD,
        *([REMOTE, ENCRYPTION_CONFIGURATION] if has_other_keys else []),
    ]
    run_on(machine, f"{build_data_move(aside)}; {build_move(keys, f'/etc/kubernetes/{aside}')}")
