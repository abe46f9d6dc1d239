"""`kfs cluster destroy`: removes the cluster, its keys, and its context in the user's kubeconfig."""

import argparse

from k8sfromscratch.provisioning.commands import selection, sources
from k8sfromscratch.provisioning.commands.processes import ProcessCluster
from k8sfromscratch.provisioning.managed import contexts


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select_any(arguments)
    if arguments.name is None:
        sources.refuse_namesake(sources.read(arguments.file))
    kubeconfigs = contexts.find_files_with_context(cluster)
    place = "" if isinstance(cluster, ProcessCluster) else f" on {', '.join(cluster.machine_names)}"
    question = f"Destroy the cluster {cluster.name}{place}, with its keys, objects and volumes?"
    status = 0
    details: dict[str, object] = {}
    if not selection.confirm(question, arguments):
        status = selection.NOT_CONFIRMED
    elif isinstance(cluster, ProcessCluster):
        cluster.destroy()
    elif (status := cluster.destroy(skips_unreachable=arguments.skip_unreachable)) == selection.FAILED:
        details = cluster.describe_outcome()
    if status == 0:
        for file in kubeconfigs:
            contexts.remove_context(cluster, file)
    if arguments.json:
        selection.print_json(details | {"name": cluster.name, "succeeded": status == 0})
    elif status != selection.FAILED:
        print(f"The cluster {cluster.name} is destroyed." if status == 0 else "Nothing was changed.")
    return status
