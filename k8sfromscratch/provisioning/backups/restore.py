"""Puts a backup's data and keys in place. The ordinary deployment then starts the cluster.

`decisions.restore` has the conditions and the order of the steps. Before them, `k8sfromscratch.tasks.restore` runs
the checks of that deployment. The machines can be new. All data stay within /var/lib/etcd, which can be a disk of its own:

    restored/db/        the new database, until all masters have it
    before-TIME/        the earlier database and log
    restore-unfinished  makes the preflight refuse a deployment while some masters have old data and others new
"""

import json
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from k8sfromscratch import __version__
from k8sfromscratch.components.backup import archive
from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.core.lifecycle.keys import REVOCATIONS, KeySet
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.backups.copies import select_copies
from k8sfromscratch.provisioning.backups.decisions.restore import (
    STEPS,
    Restore,
    Target,
    choose_bump,
    find_restore_problems,
)
from k8sfromscratch.provisioning.backups.opening import Backup, open_backup
from k8sfromscratch.provisioning.backups.restored_data import build_members
from k8sfromscratch.provisioning.backups.volume_archives import list_missing_volumes
from k8sfromscratch.provisioning.backups.volumes import plan_restore, upload_shared_volumes, upload_volumes
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, Procedure, run_on_all
from k8sfromscratch.provisioning.cluster.key_directory import install_key_set, read_key_set
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.departures import plan_replacements
from k8sfromscratch.provisioning.model.decisions.restored_keys import list_other_keys, select_restored_keys
from k8sfromscratch.provisioning.model.decisions.restored_volumes import (
    RestoredVolumes,
    add_moved_volumes,
    read_moved_volumes,
)
from k8sfromscratch.provisioning.model.decisions.revocations import select_restored_revocations
from k8sfromscratch.provisioning.model.decisions.topology import Node, Refused
from k8sfromscratch.provisioning.model.fingerprints import has_common_authority
from k8sfromscratch.provisioning.preflight.observed_cluster import observe_cluster
from k8sfromscratch.provisioning.users.users import check_name_after_restore

CONTROL_PLANE = ("kube-controller-manager", "kube-scheduler", "kube-apiserver", "etcd")
NODE_SERVICES = ("kubelet", "kube-proxy", "flanneld", "apiserver-balancer")
"""The deployment starts them at once with the new addresses and keys. Pods keep running meanwhile."""
PORTS = (layout.ETCD_CLIENT_PORT, layout.ETCD_PEER_PORT, layout.API_PORT)
CONNECT_S = 2


def restore_backup(
    file: Path,
    identity: str,
    *,
    may_replace_keys: bool,
    ignored_addresses: Collection[str],
    keeps_volumes: bool = False,
    problems_file: Path | None = None,
) -> Procedure:
    """`k8sfromscratch.tasks.restore` describes the arguments. The deployment must be `is_before_restore`."""

    def run(deployment: Deployment) -> None:
        with open_backup(file, identity) as backup:
            if keeps_volumes:
                backup.manifest.volumes = {}
                backup.manifest.missing_volumes = {}
                backup.manifest.copies = {}
            problems = _restore(deployment, backup, may_replace_keys, ignored_addresses)
        if not problems:
            return
        title = Code.RESTORE_INCOMPLETE.mark(
            "the objects and the other volumes are restored, but these volumes keep their present files, if any:"
        )
        message = "\n  - ".join((title, *problems))
        if problems_file is None:
            raise StepFailed(f"{message}\nDeploy now to start the cluster")
        problems_file.write_text(message)

    return Procedure(
        "Restore | Replace the data and the keys", run, check=lambda machine: hold_lock(machine.deployment)
    )


def _restore(deployment: Deployment, backup: Backup, may_replace_keys: bool, ignored: Collection[str]) -> list[str]:
    """Returns the volumes that were not restored, with the causes."""
    now = deployment.clock.now()
    directory = deployment.data.pki_directory
    manifest = backup.manifest
    saved_nodes = {**manifest.masters, **manifest.workers}
    lost_nodes = sorted(saved_nodes.keys() - {machine.name for machine in deployment.machines})
    own_keys = read_key_set(directory)
    copies = run_on_all(lambda master: master.remote.read_keys(), deployment.active_masters)
    copies_by_name = {master.name: copy for master, copy in copies.items()}
    keys = select_restored_keys(backup.keys, [own_keys, *copies.values()])
    check_name_after_restore(deployment, keys)
    revoked = _collect_revocations(deployment, [backup.keys, *copies.values(), own_keys], lost_nodes)
    volumes = RestoredVolumes(read_moved_volumes(keys.files) | observe_cluster(deployment).volume_nodes)
    stored, unusable = select_copies(deployment, manifest)
    sizes_bytes = {name: saved.size_bytes for name, saved in manifest.volumes.items()}
    sizes_bytes |= {name: copy.used_bytes for name, copy in stored.items()}
    data = build_members(
        backup.folder / archive.SNAPSHOT,
        backup.folder,
        {master.name: layout.build_peer_url(master.address) for master in deployment.masters},
        bump=choose_bump(backup.revision, now),
        lost_nodes=lost_nodes,
        revoked=revoked,
        place_volumes=partial(plan_restore, volumes, deployment, sizes_bytes),
        copies=stored,
    )
    targets = [
        *run_on_all(
            lambda machine: _read_target(machine, copies_by_name.get(machine.name), backup.keys), deployment.machines
        ).values()
    ]
    targets.append(Target(str(directory), False, other_keys=list_other_keys(own_keys, backup.keys)))
    found = Restore(
        targets,
        data.size_bytes + max(file.stat().st_size for file in data.files.values()),
        manifest.version,
        __version__,
        manifest.settings,
        deployment.describe()["settings"],
        _find_earlier_masters(deployment, {*manifest.masters.values()}, ignored),
        deployment.settings.external_etcd is not None,
        may_replace_keys,
    )
    kept_nodes = {name: address for name, address in saved_nodes.items() if name not in lost_nodes}
    if problems := [*find_restore_problems(found), *_list_obstacles(deployment, kept_nodes), *volumes.problems]:
        raise StepFailed("\n  - ".join(("the restore stops before any change:", *problems)))
    aside = f"before-{format_time(now)}"
    has_other_keys = any(target.other_keys for target in targets)
    if volumes.nodes:
        keys = replace(keys, files={**keys.files, **add_moved_volumes(keys.files, volumes.nodes)})
    if revoked:
        keys = replace(keys, files={**keys.files, REVOCATIONS: json.dumps(revoked, indent=1)})
    machines = {machine.name: machine for machine in deployment.active}
    uploads = {name: machines[node] for name, node in volumes.uploads.items() if name not in stored}
    failures = upload_volumes(backup, uploads) | upload_shared_volumes(deployment, backup, uploads)
    uploads = {name: machine for name, machine in uploads.items() if name not in failures}
    _replace(deployment, data.files, keys, uploads, aside, has_other_keys)

    notify = deployment.report.notify
    contents = (
        f"with {len(uploads) + len(stored)} local volumes" if uploads or stored else "without the contents of volumes"
    )
    notify(
        f"Restored the state of {manifest.created:%Y-%m-%d %H:%M:%S %Z} at revision {data.revision}, {contents}. If a"
        f" master had data, they are now in {layout.ETCD_DATA}/{aside}."
    )
    if uploads:
        notify(f"If a volume had files, they are now in {layout.VOLUMES}/.{aside} of its node.")
    _report_places(deployment, volumes)
    if lost_nodes:
        notify(
            f"Left out the nodes {', '.join(lost_nodes)}, which the list lacks, and their pods. They are locked out."
        )
    if has_other_keys:
        notify("The cluster has the backup's keys again. If they were replaced after a leak, run `kfs cluster rotate`.")
    return [*failures.values(), *list_missing_volumes(manifest), *unusable]


def _report_places(deployment: Deployment, volumes: RestoredVolumes) -> None:
    notify = deployment.report.notify
    for name, node in volumes.nodes.items():
        notify(f"The volume {name} is now on {node}, which is not its node in the backup.")
    for volume in volumes.lost:
        notify(
            f"The {volume} was on {volume.node}, so its pods cannot start. If that machine runs, list it again, or move the"
            " data with `kfs cluster apply --prune`. Otherwise give the pods a new claim"
        )


def _replace(
    deployment: Deployment,
    files: Mapping[str, Path],
    keys: KeySet,
    volumes: Mapping[str, Machine],
    aside: str,
    has_other_keys: bool,
) -> None:
    def stage(master: Master) -> None:
        master.remote.remember_state()  # otherwise `reset` would keep the data as the user's
        master.remote.stage_data(files[master.name])

    def stop(machine: Machine) -> None:
        """A worker of the list can be an earlier master. No rollback may bring units from before the restore back.

        The restored objects can give a shared volume to another node than the one that writes to it now.
        """
        machine.remote.forget_releases()
        machine.remote.remove_services(CONTROL_PLANE, stopped=NODE_SERVICES)
        if deployment.shared_storage:
            machine.remote.kill_shared_volume_users()

    def set_aside(machine: Machine) -> None:
        """The masters' copy of the keys always goes, because it names the earlier machines. The kubelet returns to the
        certificate of the deployment, because its node may get another name.
        """
        machine.remote.forget_kubelet_certificates()
        machine.remote.set_data_aside(aside)
        machine.remote.set_keys_aside(aside, with_certificates=has_other_keys)
        for name, holder in volumes.items():
            if holder is machine:
                machine.remote.use_uploaded_volume(name, aside)

    masters = deployment.active_masters
    machines = deployment.active
    steps: dict[str, Callable[[], object]] = {
        "stage data": lambda: run_on_all(stage, masters),
        "block deployments": lambda: run_on_all(lambda master: master.remote.block_deployments(), masters),
        "stop": lambda: run_on_all(stop, machines),
        "install keys": lambda: install_key_set(deployment.data.pki_directory, keys),
        "set aside": lambda: run_on_all(set_aside, machines),
        "use data": lambda: run_on_all(lambda master: master.remote.use_staged_data(), masters),
        "allow deployments": lambda: run_on_all(lambda master: master.remote.allow_deployments(), masters),
    }
    for step in STEPS:
        steps[step]()


def _read_target(machine: Machine, copy: KeySet | None, wanted: KeySet) -> Target:
    if not machine.is_active:
        return Target(machine.name, machine.is_master, is_reached=False)
    other = list_other_keys(copy, wanted)
    authority = machine.remote.read_text(f"{layout.PKI}/ca.crt")
    if not other and authority and not has_common_authority(authority, wanted.files["ca.crt"]):
        other = ["ca.crt"]
    return Target(machine.name, machine.is_master, free_bytes=machine.remote.read_free_bytes(), other_keys=other)


def _collect_revocations(
    deployment: Deployment, copies: Sequence[KeySet | None], lost: Sequence[str]
) -> dict[str, str]:
    cluster = observe_cluster(deployment)
    files = [keys.files for keys in copies if keys]
    earlier = [*lost, *(machine.name for machine in cluster.known)]
    listed = [machine.name for machine in deployment.machines]
    try:
        return select_restored_revocations(files, cluster.revoked, earlier, listed, deployment.clock.now())
    except ValueError as error:
        raise StepFailed(f"the restore stops before any change: {error}", code=Code.KEYS_DAMAGED) from error


def _find_earlier_masters(deployment: Deployment, saved: set[str], ignored: Collection[str]) -> list[str]:
    """Returns the addresses of masters that the list lacks, and at which any machine reaches etcd or an apiserver."""
    addresses = saved | {machine.address for machine in observe_cluster(deployment).known if machine.was_master}
    addresses |= {address for machine in deployment.active for address in machine.installation.balanced_addresses}
    addresses -= {*ignored, *(address for machine in deployment.active for address in (machine.address, *machine.ips))}
    if not addresses:
        return []
    found = run_on_all(lambda machine: machine.remote.probe_ports(addresses, PORTS, CONNECT_S), deployment.active)
    return sorted({address for ports in found.values() for address, _, state in ports if state == "open"})


def _list_obstacles(deployment: Deployment, restored_nodes: Mapping[str, str]) -> list[str]:
    """Returns why the next deployment would stop. `restored_nodes` are the addresses of the nodes in the restored data."""
    obstacles = [f"{machine.name}: {problem}" for machine in deployment.active for problem in machine.problems]
    nodes = tuple(Node(name, frozenset({address})) for name, address in restored_nodes.items())
    try:
        plan_replacements(replace(observe_cluster(deployment).topology, nodes=nodes, volumes={}))
    except Refused as refused:
        causes = (problem.partition(": ")[0] for problem in refused.args)
        obstacles += [
            Code.NODE_CONFLICT.mark(f"{cause}: start the listed machines, and power off those that they replace")
            for cause in causes
        ]
    return obstacles
