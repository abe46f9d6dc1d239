"""`kfs cluster start`: starts the machines of a lab. If all run, it waits for the checks that end a deployment.

A cluster of `kfs up` starts in the background.
"""

import argparse
from concurrent.futures import ThreadPoolExecutor

from k8sfromscratch.cli.cluster import selection

CHECKS = "k8sfromscratch.tasks.wait_until_ready"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_node_arguments(parser)


def run(arguments: argparse.Namespace) -> int:
    if process := selection.select_process(arguments):
        process.start()
        message = f"The cluster {process.name} is running.\nexport KUBECONFIG={process.kubeconfig}"
        return selection.report(arguments, message, name=process.name)
    cluster = selection.select(arguments, as_applied=True)
    from k8sfromscratch.lab.cluster import find_machines
    from k8sfromscratch.provisioning.runner.run import build_call

    provider, machines = find_machines(cluster, arguments.nodes)
    names, status = [machine.name for machine in machines], 0
    with provider.home.lock():
        with ThreadPoolExecutor() as pool:
            list(pool.map(provider.ensure, machines))
        running = provider.names()
        if all(running.values()) and cluster.kubeconfig.exists():
            # Without the limit, connecting would create the machines that are only in the file.
            existing = [name for name in cluster.machine_names if name in running]
            status = cluster.build_pyinfra(limit=existing).run(build_call(CHECKS, {}), {}).status
    return selection.report(arguments, f"Running: {', '.join(names)}.", status, name=cluster.name, started=names)
