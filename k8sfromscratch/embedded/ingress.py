"""Starts the simulated controller for Ingresses and Gateways when a cluster first needs it.

Most clusters never do. They then have no Service of the controller, and do not import its code.
"""

import asyncio

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, INGRESSES
from k8sfromscratch.client import Client, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.embedded.system_workloads import NAMESPACE, build_service, create_missing

SERVICE = "ingress-nginx-controller"
GATEWAY_DEFINITION = "metadata.name=gateways.gateway.networking.k8s.io"


async def run_ingress_on_demand(client: Client, env: Env) -> None:
    """Waits for an Ingress or for the definition of Gateways, and then runs the controller until canceled."""
    is_needed, has_gateways = asyncio.Event(), asyncio.Event()

    def note_definition(old: Object | None, new: Object | None) -> None:
        has_gateways.set()
        is_needed.set()

    async def run_controller() -> None:
        await is_needed.wait()
        from k8sfromscratch.components.ingress.simulated import run_simulated_controller

        resource, service = build_service(SERVICE, {"k8s-app": SERVICE}, ("http", 80, "TCP"), ("https", 443, "TCP"))
        service["spec"]["type"] = "LoadBalancer"
        await create_missing(client, [(resource, service)])
        await run_simulated_controller(client, env, f"{NAMESPACE}/{SERVICE}", has_gateways)

    informers = Informers(client, env)
    informers.get(INGRESSES).add_handler(lambda old, new: is_needed.set())
    informers.get(CUSTOM_RESOURCE_DEFINITIONS, field_selector=GATEWAY_DEFINITION).add_handler(note_definition)
    async with Supervisor(env, "ingress") as tasks:
        tasks.start("informers", informers.run)
        tasks.start("controller", run_controller)
        await tasks.wait()
