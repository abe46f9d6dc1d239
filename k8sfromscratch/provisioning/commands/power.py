"""`kfs cluster start` and `stop`, for the machines of a lab or the process of `kfs up`, and `boot` for bare machines."""

import argparse
from concurrent.futures import Future, ThreadPoolExecutor, wait
from functools import partial

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.processes import ProcessCluster, find_process
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory

CHECKS = "k8sfromscratch.tasks.wait_until_ready"


def boot(arguments: argparse.Namespace) -> int:
    """Creates and starts machines of a lab, and prints how SSH reaches them."""
    from k8sfromscratch.provisioning.runner.lab_cluster import require_lab

    cluster = require_lab(selection.select(arguments))
    rows = []
    for machine in cluster.boot(arguments.nodes):
        access = cluster.provider.access(machine)
        row = {
            "name": machine.name,
            "address": str(machine.address),
            "ssh": f"{access.user}@{access.address}:{access.port}",
            "key": str(access.key),
            "known_hosts": str(access.known_hosts),
        }
        rows.append(row)
    if arguments.json:
        selection.print_json({"name": cluster.name, "succeeded": True, "machines": rows})
    else:
        selection.print_table(rows, list(rows[0]))
    return 0


def start(arguments: argparse.Namespace) -> int:
    """If all machines of a lab run, it waits for the checks that end a deployment. A process starts in the background."""
    if process := _select_process(arguments):
        process.start()
        message = f"The cluster {process.name} is running.\nexport KUBECONFIG={process.kubeconfig}"
        return selection.report(arguments, message, name=process.name)
    cluster = selection.select(arguments, as_applied=True)
    # Imported here, because a process needs none of the provisioner's packages.
    from k8sfromscratch.provisioning.runner.lab_cluster import find_machines
    from k8sfromscratch.provisioning.runner.run import build_call

    provider, machines = find_machines(cluster, arguments.nodes)
    names = [machine.name for machine in machines]
    status = 0
    with provider.state_directory.lock():
        with ThreadPoolExecutor() as pool:
            list(pool.map(provider.start, machines))
        running = provider.names()
        if all(running.values()) and cluster.kubeconfig.exists():
            # Without the limit, connecting would create the machines that are only in the file.
            existing = [name for name in cluster.machine_names if name in running]
            status = cluster.build_pyinfra(limit=existing).run(build_call(CHECKS, {}), {}).status
    return selection.report(arguments, f"Running: {', '.join(names)}.", status, name=cluster.name, started=names)


def stop(arguments: argparse.Namespace) -> int:
    if process := _select_process(arguments):
        if arguments.power_off:
            raise SpecError(
                f"--power-off: the cluster {process.name} is one process, and has no machines",
                code=Code.WRONG_KIND_OF_CLUSTER,
            )
        process.stop()
        message = f"The cluster {process.name} is stopped. `kfs cluster start --name {process.name}` starts it again."
        return selection.report(arguments, message, name=process.name)
    cluster = selection.select(arguments, as_applied=True)
    from k8sfromscratch.provisioning.runner.lab_cluster import find_machines

    provider, machines = find_machines(cluster, arguments.nodes)
    with provider.state_directory.lock(is_shared=arguments.power_off), ThreadPoolExecutor() as pool:
        # The kubelets of the workers report to the masters until their end.
        stops: list[Future[None]] = []
        for role in ("worker", "master"):
            chosen = [machine for machine in machines if machine.role == role]
            stop_machine = partial(provider.stop, power_off=True) if arguments.power_off else provider.stop_on_purpose
            stops += [pool.submit(stop_machine, machine) for machine in chosen]
            wait(stops)
    for future in stops:
        future.result()  # only now, so that one unreachable host does not keep the others' machines running
    names = [machine.name for machine in machines]
    is_found_by_name = StateDirectory.find(cluster.name) == cluster.state_directory
    option = f"--name {cluster.name}" if is_found_by_name else f"-f {cluster.source.original}"
    command = " ".join(("kfs cluster start", option, *arguments.nodes))
    message = f"Stopped: {', '.join(names)}. `{command}` starts the machines again."
    if arguments.power_off and provider.shares_disk():
        message += " They have lost no unsynced data, because they use the disk of their host."
    return selection.report(arguments, message, name=cluster.name, stopped=names)


def _select_process(arguments: argparse.Namespace) -> ProcessCluster | None:
    """Returns the cluster of `kfs up` with this name, or None. Raises SpecError if the user has also named its nodes."""
    process = find_process(arguments.name)
    if process and arguments.nodes:
        raise SpecError(
            f"the cluster {process.name} is one process, so its nodes only run together: name no node",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )
    return process
