"""kube-scheduler: assigns pods to nodes.

`run_scheduler` runs only the scheduler, for embedding. `run` also serves metrics and takes part in leader election.
"""

import asyncio
import logging
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry

from k8sfromscratch.client import (
    Client,
    EventRecorder,
    Informers,
    KubeconfigError,
    LeaderElector,
    client_from_kubeconfig,
)
from k8sfromscratch.client.component_metrics import measure_requests, register_component
from k8sfromscratch.client.delegated_access import DelegatedAccess, path_guard
from k8sfromscratch.client.kubeconfig import Connect, transport_for
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.secure_port import secure_port
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.components.scheduler.loop import BINDS_MAX, Scheduler, SchedulerOptions
from k8sfromscratch.components.scheduler.metrics import SchedulerMetrics
from k8sfromscratch.core.scheduling.profile import Profile

if TYPE_CHECKING:
    from k8sfromscratch.components.scheduler.config import SchedulerFlags

log = logging.getLogger(__name__)


async def run_scheduler(
    client: Client, env: Env, options: SchedulerOptions | None = None, registry: CollectorRegistry | None = None
) -> None:
    """Schedules pods until canceled."""
    options = options or SchedulerOptions()
    informers = Informers(client, env, allows_missing_kinds=True, is_compact=True)
    # Each bind causes an event. With fewer writers, most pods of a large rollout would get none.
    event_client = client.with_own_slots()
    recorders = {
        profile.name: EventRecorder(event_client, profile.name, env, writers=BINDS_MAX) for profile in options.profiles
    }
    metrics = SchedulerMetrics(registry if registry is not None else CollectorRegistry())
    scheduler = Scheduler(client, informers, env, recorders, metrics, options)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(informers.run(), name="informers")
        for name, recorder in recorders.items():
            tasks.create_task(recorder.run(), name=f"events of {name}")
        tasks.create_task(scheduler.run(), name="scheduler")


async def run(flags: "SchedulerFlags", env: Env, connect: Connect = transport_for) -> None:
    """Runs the process. `connect` creates the connection to the apiserver. Raises StartError or LostLease."""
    options = SchedulerOptions((Profile(flags.scheduler_name),))
    if flags.config:
        from k8sfromscratch.components.scheduler.configuration_file import apply_file

        flags, options = apply_file(flags)
    if not flags.kubeconfig:
        raise StartError("--kubeconfig is required, unless the file of --config has clientConnection.kubeconfig")
    registry = CollectorRegistry()
    register_component(registry)
    connect = measure_requests(registry, connect)
    try:
        client = client_from_kubeconfig(flags.kubeconfig, user_agent="kube-scheduler", connect=connect)
    except (KubeconfigError, TlsError) as error:
        raise StartError(str(error)) from error

    async def work(client: Client) -> None:
        await run_scheduler(client, env, options, registry)

    try:
        async with secure_port("kube-scheduler", flags, env, registry, path_guard(DelegatedAccess(client, env))):
            if not flags.leader_elect:
                await work(client)
                return
            await LeaderElector.from_flags(client, env, flags).run(work)
    finally:
        await client.close()
