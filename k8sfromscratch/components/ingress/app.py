"""Runs the process of the Ingress controller: nginx, its configuration, /healthz and /metrics."""

import os
from pathlib import Path

from prometheus_client import CollectorRegistry

from k8sfromscratch.client import client_for_addon
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.listening import has_ipv6
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.telemetry.health import health_handler, task_check
from k8sfromscratch.components.ingress.config import IngressFlags
from k8sfromscratch.components.ingress.controller import IngressController
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import NginxSettings
from k8sfromscratch.components.ingress.nginx import Nginx

USER_AGENT = "nginx-ingress-controller"
WORKERS_MAX = 4
"""A worker handles thousands of requests per second. One for each processor would waste memory on large machines."""


async def run(flags: IngressFlags, env: Env) -> None:
    """Raises StartError, also if nginx ends, so that the kubelet starts the container again."""
    client = client_for_addon(flags.kubeconfig, user_agent=USER_AGENT)
    workers = str(min(os.cpu_count() or 1, WORKERS_MAX))
    settings = NginxSettings(flags.http_port, flags.https_port, workers=workers, has_ipv6=has_ipv6())
    registry, nginx = CollectorRegistry(), Nginx(flags.nginx, Path(flags.directory), settings)
    controller = IngressController(client, env, flags, nginx, registry)
    checks = {
        "nginx": lambda: None if nginx.is_running or not controller.is_ready else "nginx has ended",
        "configuration": lambda: None if controller.is_ready else "nginx has no configuration yet",
    }
    server = None
    try:
        if flags.healthz_port:
            server = await serve(
                health_handler(registry, {**checks, **task_check(env)}), host="0.0.0.0", port=flags.healthz_port
            )
        await controller.run()
        raise StartError("nginx has ended")
    finally:
        await nginx.stop()
        if server is not None:
            await server.close(1.0)
        await client.close()
