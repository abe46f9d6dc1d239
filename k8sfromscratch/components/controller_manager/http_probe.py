"""Sends the probes of ServiceSLAs: one HTTP request to a pod, on a new connection, as a client outside would."""

import asyncio
import time

from k8sfromscratch import __version__
from k8sfromscratch.component_base.http.sockets import create_tenant_socket
from k8sfromscratch.core.sla.measurements import Result
from k8sfromscratch.core.sla.service import Target
from k8sfromscratch.core.sla.terms import Probe

USER_AGENT = f"k8sfromscratch-service-sla/{__version__}"


async def probe_pod(target: Target, probe: Probe) -> Result:
    """Sends a request and reads the whole answer. Status codes from 200 to 399 are successes; redirects are not
    followed. The duration contains the time for the connection.
    """
    import aiohttp

    address = target.pod["status"]["podIP"]
    host = f"[{address}]" if ":" in address else address
    started, is_success = time.perf_counter(), False
    async with aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(ssl=False, force_close=True, socket_factory=create_tenant_socket),
        timeout=aiohttp.ClientTimeout(total=None),
        auto_decompress=False,
    ) as session:
        try:
            async with (
                asyncio.timeout(probe.timeout_s),
                session.get(
                    f"{probe.scheme}://{host}:{target.port}{probe.path}",
                    headers={"User-Agent": USER_AGENT},
                    allow_redirects=False,
                ) as response,
            ):
                while await response.content.readany():
                    pass
                is_success = 200 <= response.status < 400
        except (TimeoutError, aiohttp.ClientError, OSError, ValueError):
            pass  # the service gives no valid answer, which is what the probe measures
    return Result(target.template, is_success, time.perf_counter() - started)
