"""The components that are clients of an embedded apiserver: controllers, scheduler, simulated nodes and volumes."""

import asyncio
from typing import TYPE_CHECKING

from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.components.kubelet.pods.disconnected import DisconnectedNodes
from k8sfromscratch.core.identity.access import LOOPBACK

if TYPE_CHECKING:
    from k8sfromscratch.components.scheduler.loop import SchedulerOptions


def direct_client(handler: Handler, agent: str) -> Client:
    """Returns a client with all rights that calls the apiserver without the network."""
    return Client(DirectTransport(handler, LOOPBACK), user_agent=agent)


async def run_workers(
    handler: Handler,
    env: Env,
    *,
    root_ca: str,
    signing_ca: TlsFiles,
    nodes: int,
    is_simulated: bool = True,
    adopts_nodes: bool = False,
    disconnected: DisconnectedNodes | None = None,
    scheduler: "SchedulerOptions | None" = None,
) -> None:
    """Imports the components and runs them until it is canceled.

    `handler` is the apiserver's. `root_ca` contains the PEM certificates that pods trust. `signing_ca` signs certificate signing requests.
    If pods are not `is_simulated`, the controllers send requests to them. `scheduler` contains the scheduler's profiles.
    With `adopts_nodes`, the Nodes that clients create are simulated too.
    """
    from k8sfromscratch.components.controller_manager.app import run_controllers
    from k8sfromscratch.components.controller_manager.options import Options, SlaSettings
    from k8sfromscratch.components.controller_manager.signer import Signer
    from k8sfromscratch.components.kubelet.simulated.http_answers import answer_probe
    from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes, simulated_node_names
    from k8sfromscratch.components.local_volumes.app import run_simulated_provisioner
    from k8sfromscratch.components.scheduler.app import run_scheduler

    options = Options(
        root_ca=root_ca,
        signer=Signer(signing_ca.cert_file, signing_ca.key_file),
        service_sla=SlaSettings(probe=answer_probe) if is_simulated else SlaSettings(),
    )
    agents = ("kubelet", "kube-controller-manager", "kube-scheduler", LOCAL_PROVISIONER)
    kubelets, controllers, scheduling, provisioner = (direct_client(handler, agent) for agent in agents)
    async with asyncio.TaskGroup() as tasks:
        names = set(simulated_node_names(nodes))
        adopting = names if adopts_nodes else None
        simulated = run_simulated_nodes(kubelets, env, count=nodes, disconnected=disconnected, names=adopting)
        tasks.create_task(simulated, name="nodes")
        tasks.create_task(run_controllers(controllers, env, options), name="controllers")
        tasks.create_task(run_scheduler(scheduling, env, scheduler), name="scheduler")
        if nodes or adopts_nodes:
            volumes = run_simulated_provisioner(provisioner, env, names)
            tasks.create_task(volumes, name="provisioner")
