"""Starts the kubelet as a process with flags."""

import logging

from prometheus_client import CollectorRegistry

from k8sfromscratch.client import Client, KubeconfigError, load_kubeconfig
from k8sfromscratch.client.component_metrics import measure_requests, register_component
from k8sfromscratch.client.kubeconfig import transport_for
from k8sfromscratch.client.request_slots import RequestSlots
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.server import Server, serve
from k8sfromscratch.component_base.telemetry import health
from k8sfromscratch.component_base.threads import allow_many_threads
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.component_base.tls.pki import PkiError
from k8sfromscratch.components.kubelet.agent import run_kubelet
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.components.kubelet.images.decisions.credential_providers import InvalidProviderConfig
from k8sfromscratch.components.kubelet.node.certificates import (
    follow_stored_certificate,
)
from k8sfromscratch.components.kubelet.options import options_from
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime

log = logging.getLogger(__name__)


async def run(flags: KubeletFlags, env: Env) -> None:
    """Runs the kubelet process. Raises StartError for problems that the user must fix."""
    allow_many_threads()
    registry = CollectorRegistry()
    register_component(registry)
    connect = measure_requests(registry, transport_for)
    try:
        options = options_from(flags, env.clock.now())
        access = load_kubeconfig(flags.kubeconfig)
        if flags.rotate_certificates:
            access = follow_stored_certificate(access, options.rotated[0].path, env.clock)
        client = Client(connect(access), user_agent="kubelet", slots=RequestSlots())
    except (KubeconfigError, PkiError, OSError, InvalidProviderConfig, ConfigurationError) as error:
        raise StartError(str(error)) from error
    runtime = CriRuntime(flags.container_runtime_endpoint)
    health_server: Server | None = None
    try:
        if flags.healthz_port:
            health_server = await serve(
                health.health_handler(None, health.task_check(env)),
                host=flags.healthz_bind_address,
                port=flags.healthz_port,
            )
        log.info("starting on node %s", options.node.name)
        await run_kubelet(client, env, runtime, options, registry)
    except TlsError as error:
        raise StartError(str(error)) from error
    finally:
        if health_server is not None:
            await health_server.close()
        await runtime.close()
        await client.close()
