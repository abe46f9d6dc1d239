"""Starts the parts of the control plane, and restarts the controller manager and the scheduler after a failure.

If the apiserver or its store fails, the process ends, because the other parts can do nothing without it.
"""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from k8sfromscratch.client import Transport
from k8sfromscratch.client.kubeconfig import Access
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.app import running
from k8sfromscratch.components.controller_manager.app import run as run_controller_manager
from k8sfromscratch.components.scheduler.app import run as run_scheduler
from k8sfromscratch.embedded.control_plane.config import CONTROLLER_MANAGER, SCHEDULER, ControlPlaneFlags
from k8sfromscratch.embedded.control_plane.transport import connect_directly
from k8sfromscratch.embedded.parts import keep_running


async def run(flags: ControlPlaneFlags, env: Env) -> None:
    """Runs all parts until it is canceled. Raises StartError if the apiserver cannot start."""
    async with running(flags.apiserver, env) as apiserver:
        connect: Callable[[Access], Transport] = partial(
            connect_directly, apiserver.handle, flags.apiserver.client_ca_file
        )
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(apiserver.tasks.wait(), name="apiserver")
            # Each part reports its own failures. A failed controller must not make the apiserver unready.
            manager = partial(run_controller_manager, flags.controller_manager, replace(env, failures={}), connect)
            tasks.create_task(keep_running(CONTROLLER_MANAGER, manager), name=CONTROLLER_MANAGER)
            scheduler = partial(run_scheduler, flags.scheduler, replace(env, failures={}), connect)
            tasks.create_task(keep_running(SCHEDULER, scheduler), name=SCHEDULER)
