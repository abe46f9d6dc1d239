"""Imports what the start of a cluster does not need, when the cluster is ready.

A module that most clusters never use, or not at once, is imported by the function that needs it:

    kfs up ─► ready ─► WORKERS, with pauses ─► controllers, scheduler and nodes run ─► AFTER_S ─► MODULES, in a thread

The first request that needs such a module is therefore as fast as later ones. `tests/fast/cluster/embedded/test_start.py` fails if the start
imports one of WORKERS, MODULES or PACKAGES.
"""

import asyncio
import importlib
import sys

WORKERS = (
    "numpy",
    "k8sfromscratch.api.validation.status",
    "k8sfromscratch.components.controller_manager.app",
    "k8sfromscratch.components.kubelet.simulated.kubelet",
    "k8sfromscratch.components.local_volumes.app",
    "k8sfromscratch.components.scheduler.app",
)
"""The clients of the apiserver, and the rules for their statuses. Importing them takes as long as the start."""
PAUSE_S = 0.005
"""Pause before the first import of each of WORKERS, in which the apiserver answers requests."""
MODULES = (
    "k8sfromscratch.component_base.http.http2_connection",
    "k8sfromscratch.components.apiserver.verbs.connect",  # logs, exec, port-forward, proxy
    "k8sfromscratch.components.apiserver.admission.webhooks",
    "k8sfromscratch.components.apiserver.admission.policies",
    "k8sfromscratch.components.apiserver.admission.mutating_policies",
    "k8sfromscratch.components.apiserver.custom.conversion",
    "k8sfromscratch.api.custom_resources.definition",
    "k8sfromscratch.api.encoding.yaml_text",
    "k8sfromscratch.components.kubelet.simulated.http_api",
    "k8sfromscratch.core.network.load_balancers.address_pools",
    "jwt",  # service account tokens
)
PACKAGES = ("aiohttp", "google.protobuf", "numpy", "prometheus_client", "pydantic", "re2", "wsproto", "yaml")
"""Libraries that only MODULES, the scheduler or separate components need. Together they take longer than the start."""
AFTER_S = 3.0
"""The first objects of a user come before this."""


async def import_late_modules() -> None:
    await asyncio.sleep(AFTER_S)
    for name in MODULES:
        await asyncio.to_thread(importlib.import_module, name)


async def import_workers() -> None:
    for name in WORKERS:
        if name not in sys.modules:
            await asyncio.sleep(PAUSE_S)
        importlib.import_module(name)
