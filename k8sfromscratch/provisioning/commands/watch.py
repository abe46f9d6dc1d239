"""`kfs cluster watch`: runs `provisioning.watch` until it is stopped, or prints a systemd unit that does."""

import argparse
import getpass
import logging
import os
import sys
from dataclasses import replace
from functools import partial

from k8sfromscratch.linux.file_locks import lock_file
from k8sfromscratch.machine_tool.waiting import Clock
from k8sfromscratch.provisioning import paths, sops
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import sources
from k8sfromscratch.provisioning.commands.own import OwnCluster
from k8sfromscratch.provisioning.errors import InputUnavailable, ProvisioningError, SpecError
from k8sfromscratch.provisioning.files import quote_for_systemd, render
from k8sfromscratch.provisioning.history.input_files import list_input_files
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster
from k8sfromscratch.provisioning.watch.cluster_api import ClusterApi, Masters
from k8sfromscratch.provisioning.watch.context import Context
from k8sfromscratch.provisioning.watch.lab_site import LabSite
from k8sfromscratch.provisioning.watch.loop import Watch
from k8sfromscratch.provisioning.watch.site import Destroyed, OwnSite

log = logging.getLogger("k8sfromscratch.provisioning.watch")


def run(arguments: argparse.Namespace) -> int:
    if arguments.name is None:
        sources.refuse_namesake(arguments.file)
        _, state_directory = sources.find_by_path(arguments.file, is_existing=True)
    else:
        _, state_directory = sources.find_by_name(arguments.name, is_existing=True)
    site = _open_site(state_directory)
    if arguments.print_unit:
        print(_build_unit(site.cluster, arguments.shrink_after), end="")
        return 0
    _begin_log()
    if without := [name for name in site.cluster.machine_names if not site.has_fence(name)]:
        log.warning("These machines have no `fence`, and are not repaired: %s", ", ".join(without))
    with (state_directory.path / "watch.lock").open("w") as handle:
        if not lock_file(handle, wait=False):
            raise ProvisioningError(
                f"another `kfs cluster watch` runs for the cluster {site.cluster.name}", code=Code.COMMAND_RUNNING
            )
        api = ClusterApi(Masters(lambda: site.cluster.require_kubeconfig(), site.timeout_factor))
        context = Context(api, site, state_directory.path / "watch.json", Clock())
        try:
            Watch(context, arguments.shrink_after).run()
        except Destroyed:
            log.info("The cluster is destroyed")
        except KeyboardInterrupt:
            if repair := context.journal.repair:
                log.warning("%s may still be off: the next `kfs cluster watch` continues its repair", repair.machine)
    return 0


def _open_site(state_directory: StateDirectory) -> LabSite | OwnSite:
    copy = loader.read_copy(state_directory)
    if copy is None:
        raise ProvisioningError("the cluster is not deployed: run `kfs cluster apply`", code=Code.NOT_DEPLOYED)
    if copy.locked:
        raise InputUnavailable(copy.locked)
    site = (OwnSite if copy.lists_own_machines else LabSite)(state_directory, partial(_open_cluster, state_directory))
    cluster = site.cluster
    cluster.check_host()
    cluster.require_kubeconfig()
    if not cluster.spec.fast_failover:
        log.warning("With `fast_failover: false`, the nodes report no failed machine, so none is repaired")
    if isinstance(site, OwnSite):
        if not any(map(site.has_fence, cluster.machine_names)):
            raise SpecError(
                f"no machine of the cluster {cluster.name} has a `fence`: add it to the cluster file, and run"
                " `kfs cluster apply`",
                code=Code.INVALID_SETTING,
            )
        site.check_programs()
    return site


def _open_cluster(state_directory: StateDirectory, copy: ClusterFile) -> ManagedCluster:
    """Never reads the user's file, or a variable that overrides it."""
    source = sources.build_applied(copy, state_directory)
    if source.lists_own_machines:
        return OwnCluster(source, state_directory)
    return LabCluster.from_file(source, state_directory, as_applied=True)


def _begin_log() -> None:
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(asctime)s %(message)s"))
    log.addHandler(handler)
    log.setLevel(logging.INFO)
    log.propagate = False


def _select_key_variables(file: ClusterFile) -> dict[str, str]:
    """Returns the variables with which sops finds the key of the settings. All users can read a unit."""
    settings = {name: value for name, value in file.values.items() if name != "manifests"}
    if not file.encryption.texts and not any(map(sops.is_encrypted, list_input_files(replace(file, values=settings)))):
        return {}
    if os.environ.get("SOPS_AGE_KEY"):
        raise SpecError(
            "the unit needs a key of the encrypted settings, but must not contain one: replace SOPS_AGE_KEY with"
            " a file in SOPS_AGE_KEY_FILE",
            code=Code.INVALID_ARGUMENTS,
        )
    return {name: os.path.abspath(os.environ[name]) for name in sops.KEY_VARIABLES if os.environ.get(name)}


def _build_unit(cluster: ManagedCluster, shrink_after_s: int) -> str:
    if StateDirectory.find(cluster.name).path.resolve() != cluster.state_directory.path.resolve():
        raise ProvisioningError(
            f"the unit needs --name, but the name {cluster.name} belongs to another cluster", code=Code.NAME_TAKEN
        )
    argv = [sys.executable, "-m", "k8sfromscratch.cli", "cluster", "watch", f"--name={cluster.name}"]
    argv.append(f"--shrink-after={shrink_after_s}")
    variables = {"PATH": os.environ["PATH"], "KFS_STATE_DIR": paths.STATE_DIR, "KFS_CACHE_DIR": paths.CACHE_DIR}
    variables |= _select_key_variables(cluster.source)
    if paths.IS_CHECKOUT:
        variables["PYTHONPATH"] = paths.ROOT
    # Environment= does not expand variables.
    assignments = [quote_for_systemd(f"{name}={value}").replace("$$", "$") for name, value in variables.items()]
    command = " ".join(map(quote_for_systemd, argv))
    return render(
        "systemd/kfs-watch.service.j2",
        cluster=cluster.name,
        user=getpass.getuser(),
        variables=assignments,
        command=command,
    )
