"""The controller for Ingresses and Gateways in a cluster with simulated nodes. It writes statuses, and runs no nginx.

It serves the same classes as the real controller, and its addresses also come from Services of type LoadBalancer. The
cluster has no IngressClass, so that users can install the chart of ingress-nginx, which contains one.
"""

import asyncio

from k8sfromscratch.api.annotations import DEFAULT_INGRESS_CLASS
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import INGRESS_CLASSES, INGRESSES, SECRETS, SERVICES
from k8sfromscratch.client import Client, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.ingress.decisions.gateways.listeners import Sources
from k8sfromscratch.components.ingress.decisions.gateways.routing import build_gateway_routing
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup
from k8sfromscratch.components.ingress.gateway_api import ROUTES, GatewayApi
from k8sfromscratch.components.ingress.gateway_reporter import GatewayReporter, build_report
from k8sfromscratch.components.ingress.reporter import IngressReporter, list_addresses
from k8sfromscratch.components.ingress.secrets import decode_secret
from k8sfromscratch.core.network.ingress.classes import CONTROLLER_CLASS, select_ingresses
from k8sfromscratch.core.network.ingress.references import GRANTS, OLD_GRANTS

DEFAULT_CLASS: Object = {
    "metadata": {"name": "nginx", "annotations": {DEFAULT_INGRESS_CLASS: "true"}},
    "spec": {"controller": CONTROLLER_CLASS},
}
"""Applies unless the cluster has a class of this name."""


async def run_simulated_controller(client: Client, env: Env, front_key: str, has_gateways: asyncio.Event) -> None:
    """Runs until canceled. `front_key` is `NAMESPACE/NAME` of the Service whose addresses the Ingresses get.

    The caller sets `has_gateways` when the Gateway API is defined.
    """
    changed, informers = asyncio.Event(), Informers(client, env)
    ingresses, classes, services = (informers.get(resource) for resource in (INGRESSES, INGRESS_CLASSES, SERVICES))
    secrets = informers.get(SECRETS, transform=decode_secret)
    for informer in (ingresses, classes, services, secrets):
        informer.add_handler(lambda old, new: changed.set())
    lookup = ObjectLookup(
        service=lambda namespace, name: services.store.get(f"{namespace}/{name}"),
        slices=lambda namespace, name: (),
        secret=lambda namespace, name: secrets.store.get(f"{namespace}/{name}"),
    )
    api, reporter, gateway_reporter = GatewayApi(client, env, changed.set), IngressReporter(env), GatewayReporter(env)

    async def watch_gateways() -> None:
        await has_gateways.wait()
        await api.run()

    async with asyncio.TaskGroup() as tasks:
        for job in (informers.run(), watch_gateways(), reporter.run(client), gateway_reporter.run(client)):
            tasks.create_task(job)
        await informers.wait_synced()
        while True:
            changed.clear()
            front = services.store.get(front_key)
            known = {each["metadata"]["name"]: each for each in (DEFAULT_CLASS, *classes.store.list())}
            served = select_ingresses(ingresses.store.list(), known.values(), CONTROLLER_CLASS)
            reporter.publish(served, {}, list_addresses(front))
            sources = Sources(lookup, api.list(GRANTS, OLD_GRANTS), api.labels_of)
            routing = build_gateway_routing(api.list_own_gateways(), api.list(*ROUTES.values()), sources)
            gateway_reporter.publish(build_report(api, routing, {}, services.store.list(), front))
            await changed.wait()
