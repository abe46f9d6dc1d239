"""Starts the parts of a node. kube-proxy and flanneld start again after a failure. The kubelet's end ends the process."""

import asyncio
from dataclasses import replace
from functools import partial

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.flannel.app import run as run_flannel
from k8sfromscratch.components.kubelet.app import run as run_kubelet
from k8sfromscratch.components.proxy.app import run as run_proxy
from k8sfromscratch.embedded.node.config import FLANNEL, PROXY, NodeFlags
from k8sfromscratch.embedded.parts import keep_running


async def run(flags: NodeFlags, env: Env) -> None:
    """Runs all parts until it is canceled. Raises StartError if the kubelet cannot start."""
    # Each part reports its own failures.
    parts = {}
    if flags.proxy is not None:
        parts[PROXY] = partial(run_proxy, flags.proxy, replace(env, failures={}))
    if flags.flannel is not None:
        parts[FLANNEL] = partial(run_flannel, flags.flannel, replace(env, failures={}))
    tasks = [asyncio.create_task(keep_running(name, part), name=name) for name, part in parts.items()]
    try:
        await run_kubelet(flags.kubelet, env)
    finally:
        # Not a TaskGroup, which would cancel them first: pods need the network until the kubelet has ended them.
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
