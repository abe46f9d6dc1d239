"""`kfs cluster start` and `stop`, for the machines of a lab or the process of `kfs up`."""

import argparse
from concurrent.futures import Future, ThreadPoolExecutor, wait

from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.processes import ProcessCluster, find_process
from k8sfromscratch.provisioning.errors import SpecError

CHECKS = "k8sfromscratch.tasks.wait_until_ready"


def start(arguments: argparse.Namespace) -> int:
    """If all machines of a lab run, it waits for the checks that end a deployment. A process starts in the background."""
    if process := _select_process(arguments):
        process.start()
        message = f"The cluster {process.name} is running.\nexport KUBECONFIG={process.kubeconfig}"
        return selection.report(arguments, message, name=process.name)
    cluster = selection.select(arguments, as_applied=True)
    # Imported here, because a process needs none of the provisioner's packages.
    from k8sfromscratch.provisioning.providers.cluster import find_machines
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


def stop(arguments: argparse.Namespace) -> int:
    if process := _select_process(arguments):
        process.stop()
        message = f"The cluster {process.name} is stopped. `kfs cluster start --name {process.name}` starts it again."
        return selection.report(arguments, message, name=process.name)
    cluster = selection.select(arguments, as_applied=True)
    from k8sfromscratch.provisioning.providers.cluster import find_machines

    provider, machines = find_machines(cluster, arguments.nodes)
    with provider.home.lock(), ThreadPoolExecutor() as pool:
        # The kubelets of the workers report to the masters until their end.
        stops: list[Future[None]] = []
        for role in ("worker", "master"):
            stops += [pool.submit(provider.stop, machine) for machine in machines if machine.role == role]
            wait(stops)
    for each in stops:
        each.result()  # only now, so that one unreachable host does not keep the others' machines running
    names = [machine.name for machine in machines]
    command = " ".join(("kfs cluster start --name", cluster.name, *arguments.nodes))
    message = f"Stopped: {', '.join(names)}. `{command}` starts the machines again."
    return selection.report(arguments, message, name=cluster.name, stopped=names)


def _select_process(arguments: argparse.Namespace) -> ProcessCluster | None:
    """Returns the cluster of `kfs up` with this name, or None. Raises SpecError if the user has also named its nodes."""
    process = find_process(arguments.name)
    if process and arguments.nodes:
        raise SpecError(f"the cluster {process.name} is one process, so its nodes only run together: name no node")
    return process
