"""`kfs cluster stop`: shuts the machines of a lab down, or ends the process of `kfs up`."""

import argparse
from concurrent.futures import ThreadPoolExecutor

from k8sfromscratch.cli.cluster import selection


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_node_arguments(parser)


def run(arguments: argparse.Namespace) -> int:
    if process := selection.select_process(arguments):
        process.stop()
        message = f"The cluster {process.name} is stopped. `kfs cluster start --name {process.name}` starts it again."
        return selection.report(arguments, message, name=process.name)
    cluster = selection.select(arguments, as_applied=True)
    from k8sfromscratch.lab.cluster import find_machines

    provider, machines = find_machines(cluster, arguments.nodes)
    with provider.home.lock(), ThreadPoolExecutor() as pool:
        # The kubelets of the workers report to the masters until their end.
        for role in ("worker", "master"):
            list(pool.map(provider.stop, [machine for machine in machines if machine.role == role]))
    names = [machine.name for machine in machines]
    message = f"Stopped: {', '.join(names)}. `kfs cluster start` starts the machines again."
    return selection.report(arguments, message, name=cluster.name, stopped=names)
