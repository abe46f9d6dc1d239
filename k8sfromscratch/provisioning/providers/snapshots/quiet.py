"""Stops a cluster in an order that lets it start quickly, and waits for a cluster that starts.

1. kubelets, then containers     pods write their data and release their leases
2. pods become not ready         after the start, a ready pod is one that runs again, and no Service leads to an old address
3. controllers and schedulers    they release their leases while etcd has a quorum; their successors would wait 15 s
4. the machines

Machines whose memory can be saved are only paused.
"""

import asyncio
import logging
import shlex
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.times import format_time
from k8sfromscratch.machine_tool.layout import SET_PATH
from k8sfromscratch.provisioning.connections.keepalive import keep_alive
from k8sfromscratch.provisioning.connections.shell import Result, Shell, SshCommand
from k8sfromscratch.provisioning.errors import NotReady, ProvisioningError, StepFailed, Unreachable
from k8sfromscratch.provisioning.providers.base import Access, MemoryStore, Provider
from k8sfromscratch.provisioning.providers.pools import MachineSpec

if TYPE_CHECKING:
    import paramiko

GRACE_S = 10
"""Time in which containers end before they are killed. `docker stop` waits equally long."""
STEP_TIMEOUT_S = 120
START_TIMEOUT_S = 240
DNS_CHECK_S = 5
NO_EXIT_STATUS = -1
"""paramiko returns it for a command whose end it has not seen."""
PROBE_TIMEOUT_FACTOR = 0.3
"""A query that is sent before the network is ready gets no answer, so the probe does not wait long for one."""

STOP_PODS = f"""
{SET_PATH}
systemctl stop kubelet.service
running() {{
    for namespace in $(ctr namespaces list --quiet); do
        ctr --namespace "$namespace" tasks list | awk '$3 == "RUNNING" {{ print $2 }}'
    done
}}
pids=$(running)
[ -z "$pids" ] || kill -TERM $pids 2>/dev/null
for pid in $pids; do timeout {GRACE_S} tail --pid=$pid --sleep-interval=0.1 -f /dev/null & done
wait
pids=$(running)
[ -z "$pids" ] || kill -KILL $pids 2>/dev/null
true
"""
STOP_LEADERS = """
for unit in kube-controller-manager kube-scheduler; do systemctl stop $unit.service 2>/dev/null & done
wait
# With `control_plane: single`, this process contains the leaders.
systemctl stop kube-apiserver.service
"""


def on_each(machines: Sequence[MachineSpec], work: Callable[[MachineSpec], object]) -> None:
    """Does the work for all machines at the same time. Raises the first error after all have ended."""
    with ThreadPoolExecutor(max(len(machines), 1)) as pool:
        list(pool.map(work, machines))


def has_dns(provider: Provider, machine: MachineSpec) -> bool:
    """Returns whether the cluster's DNS answers on this machine. Clusters can run without it."""
    try:
        _probe(provider, machine, [_build_dns_check(provider)], DNS_CHECK_S)
    except NotReady:
        return False
    return True


def stop_cluster(provider: Provider, running: Sequence[MachineSpec]) -> None:
    """Stops the machines. Can be repeated after an interruption at any step."""
    masters = [machine for machine in running if machine.role == "master"]
    on_each(running, lambda machine: _run(provider, machine, STOP_PODS))
    if masters:
        asyncio.run(_mark_pods_not_ready(provider.kubeconfig))
    on_each(masters, lambda machine: _run(provider, machine, STOP_LEADERS))
    on_each(running, provider.stop)


def pause_cluster(provider: Provider, store: MemoryStore, running: Sequence[MachineSpec]) -> None:
    """No machine continues before all are paused, so none has received a message that another has not sent."""
    on_each(running, lambda machine: _run(provider, machine, "sync"))  # for a restore without the memory
    on_each(running, lambda machine: store.pause(machine.name))


def start_cluster(provider: Provider, machines: Sequence[MachineSpec], *, waits_for_dns: bool) -> None:
    """Starts the machines. If these are all, waits until the API is ready, and until DNS answers on each.

    Raises NotReady with the log of the service that fails.
    """

    def start(machine: MachineSpec) -> None:
        provider.ensure(machine)
        checks = [_build_dns_check(provider)] if waits_for_dns else []
        if machine.role == "master":
            url = f"https://{machine.address}:6443/readyz"
            checks.append(("kube-apiserver.service", f"http {url} /etc/kubernetes/pki/ca.crt"))
        if checks and len(machines) == len(provider.spec.machines):
            _probe(provider, machine, checks, START_TIMEOUT_S)

    on_each(machines, start)


def _build_dns_check(provider: Provider) -> tuple[str, str]:
    data = provider.build_host_data()
    name = f"kubernetes.default.svc.{provider.spec.cluster_domain}"
    return "kubelet.service", shlex.join(("dns", data["dns_address"], name, data["api_service_address"]))


def _probe(provider: Provider, machine: MachineSpec, checks: Sequence[tuple[str, str]], within_s: float) -> None:
    within_s *= provider.timeout_factor
    try:
        times = {
            "within_s": within_s,
            "every_s": 0.1 * provider.timeout_factor,
            "timeout_factor": PROBE_TIMEOUT_FACTOR * provider.timeout_factor,
        }
        with _open_shell(provider, machine) as shell:
            shell.call("probe.wait", within_s + STEP_TIMEOUT_S, checks=checks, **times)
    except StepFailed as error:
        raise NotReady(str(error)) from error


def _run(provider: Provider, machine: MachineSpec, script: str) -> None:
    try:
        with _open_shell(provider, machine) as shell:
            shell.run(script, timeout_s=STEP_TIMEOUT_S * provider.timeout_factor + provider.spec.shutdown_grace_s)
    except StepFailed as error:
        raise ProvisioningError(f"the services cannot be stopped on {error}") from error


@contextmanager
def _open_shell(provider: Provider, machine: MachineSpec) -> Iterator[Shell]:
    """Yields a shell whose commands share one connection. After a boot, a call of the machine tool needs three."""
    import paramiko  # imported here, because it loads slowly and few commands need it

    logging.getLogger("paramiko").setLevel(logging.CRITICAL)  # it would print the errors that we report
    access = provider.access(machine)
    with paramiko.SSHClient() as client:
        yield Shell(machine.name, _Paramiko(machine.name, access.argv, access, client), 1)


@dataclass(frozen=True)
class _Paramiko(SshCommand):
    """Connects without the program `ssh`, which a host with Docker's machines may lack."""

    access: Access
    client: "paramiko.SSHClient"

    def run(self, command: str, stdin: str, timeout_s: float) -> Result:
        import paramiko

        try:
            if self.client.get_transport() is None:
                self._connect(timeout_s)
            sender, *readers = self.client.exec_command(self.build_argv(command)[-1], timeout=timeout_s)
            if stdin:
                sender.write(stdin)
            sender.close()
            stdout, stderr = (reader.read().decode(errors="replace").removesuffix("\n") for reader in readers)
            status = sender.channel.recv_exit_status()
        except (paramiko.SSHException, OSError, EOFError) as error:
            reason = str(error) or "timed out"
            raise Unreachable(self.name, f"SSH to {self.access.known_name} failed: {reason}") from error
        if status == NO_EXIT_STATUS:
            problem = "the connection ended during a command: check the machine, then run the command again"
            raise Unreachable(self.name, problem)
        return Result(status == 0, stdout, stderr)

    def _connect(self, timeout_s: float) -> None:
        import paramiko

        from k8sfromscratch.provisioning.connections.login_limits import LOGIN_S, create_transport

        access = self.access
        self.client.load_system_host_keys(str(access.known_hosts))
        key = paramiko.Ed25519Key.from_private_key_file(str(access.key))
        limits: dict[str, Any] = dict.fromkeys(LOGIN_S, timeout_s)
        factory = partial(create_transport, timeout_s)
        self.client.connect(access.address, access.port, access.user, pkey=key, transport_factory=factory, **limits)
        keep_alive(self.client)


async def _mark_pods_not_ready(kubeconfig: Path) -> None:
    """Does what the node controller does for a lost node. Does nothing if the API does not respond: a broken cluster
    can be saved too.
    """
    # Imported here, because they load slowly and a restore does not need them.
    from k8sfromscratch.api.errors import ApiError, NotFound
    from k8sfromscratch.api.registry import PODS
    from k8sfromscratch.client.kubeconfig import client_from_kubeconfig
    from k8sfromscratch.client.transport import TransportError

    client = client_from_kubeconfig(kubeconfig)
    try:
        with suppress(ApiError, TransportError, TimeoutError):
            async with asyncio.timeout(STEP_TIMEOUT_S):
                for pod in (await client.list(PODS))["items"]:
                    if is_condition_true(pod, "Ready"):
                        changed = {"status": "False", "lastTransitionTime": format_time(datetime.now(UTC))}
                        patch = {"status": {"conditions": [{**(condition_of(pod, "Ready") or {}), **changed}]}}
                        name = pod["metadata"]["name"]
                        namespace = pod["metadata"]["namespace"]
                        with suppress(NotFound):
                            await client.patch(
                                PODS, name, patch, namespace, patch_type="strategic", subresource="status"
                            )
    finally:
        await client.close()
