"""`kfs cluster destroy`: removes the cluster, its keys, and its context in the user's kubeconfig.

If the cluster was applied from another file with other values, `destroy` refuses this file, and needs `--name`.

Without the state directory, it finds nspawn machines and Docker's containers by the cluster's name. libvirt's machines
must be powered off first, and are found only from the same computer and state directory. The user must remove Vagrant's
machines, and also libvirt's if release 0.37.1 or an earlier one created the cluster.

Docker does not record whether a pod or a user has pulled an image. So `/var/lib/docker` remains if it has any image
besides those of k8sfromscratch.
"""

import argparse
from typing import TYPE_CHECKING

from k8sfromscratch.provisioning.commands import selection, sources
from k8sfromscratch.provisioning.commands.processes import ProcessCluster
from k8sfromscratch.provisioning.runner import contexts

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster


def run(arguments: argparse.Namespace) -> int:
    if arguments.if_exists and arguments.name and arguments.name not in sources.list_all_names():
        return _report_absence(arguments, arguments.name)
    cluster = selection.select_any(arguments)
    if arguments.name is None:
        sources.refuse_namesake(arguments.file)
    if arguments.if_exists and not isinstance(cluster, ProcessCluster) and not cluster.exists:
        if cluster.state_directory.path.exists():  # it has the logs of a first run that has failed
            with cluster.state_directory.lock():
                cluster.state_directory.remove()
        return _report_absence(arguments, cluster.name)
    return _destroy(cluster, arguments)


def _report_absence(arguments: argparse.Namespace, name: str) -> int:
    return selection.report(arguments, f"The cluster {name} does not exist.", name=name)


def _destroy(cluster: "ManagedCluster | ProcessCluster", arguments: argparse.Namespace) -> int:
    kubeconfigs = contexts.find_files_with_context(cluster)
    place = "" if isinstance(cluster, ProcessCluster) else f" on {', '.join(cluster.machine_names)}"
    question = f"Destroy the cluster {cluster.name}{place}, with its keys, objects and volumes?"
    if not selection.confirm(question, arguments):
        return selection.report_refusal(arguments, name=cluster.name)
    if isinstance(cluster, ProcessCluster):
        cluster.destroy()
    elif status := cluster.destroy(skips_unreachable=arguments.skip_unreachable):
        return selection.report(arguments, "", status, **cluster.describe_outcome())
    for file in kubeconfigs:
        contexts.remove_context(cluster, file)
    return selection.report(arguments, f"The cluster {cluster.name} is destroyed.", name=cluster.name)
