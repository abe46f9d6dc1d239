"""Limits the size of files that containers write outside of their volumes: logs, /etc/hosts and termination messages.

A log that is too large is renamed, and the runtime opens a new one. The other files are truncated.
"""

import asyncio
import logging
from pathlib import Path

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.log_files import rotate
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.volumes.pod_volumes import Volumes
from k8sfromscratch.node_interfaces.cri.interface import Runtime, RuntimeFailure

log = logging.getLogger(__name__)

CHECK_S = 10.0


async def rotate_logs(
    pods: Pods, volumes: Volumes, runtime: Runtime, env: Env, *, size_max_bytes: int, files_max: int
) -> None:
    """Checks the files of all pods until canceled."""
    while True:
        await asyncio.sleep(CHECK_S)
        try:
            volumes.limit_files()
        except OSError as error:
            log.warning("the files of pods were not checked for their size: %s", error)
        for container in pods.running_containers():
            path = Path(container.log_path)
            if not container.log_path:
                continue
            try:
                stamp = env.clock.now().strftime("%Y%m%d-%H%M%S")
                if rotate(path, keep_files=files_max, stamp=stamp, size_max_bytes=size_max_bytes):
                    await runtime.reopen_log(container.id)
            except (OSError, RuntimeFailure) as error:
                log.warning("log %s was not rotated: %s", path, error)
