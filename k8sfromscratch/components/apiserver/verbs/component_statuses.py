"""ComponentStatuses: the health of etcd, the scheduler and the controller manager. They are not stored.

Each request checks the components again. The checks of `PORTS` reach only the apiserver's own machine.

Source: pkg/registry/core/componentstatus.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from k8sfromscratch.api import errors
from k8sfromscratch.api.registry import COMPONENT_STATUSES
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.selection import parse_selection
from k8sfromscratch.components.apiserver.store.entries import Entry, encode
from k8sfromscratch.components.apiserver.verbs.reads import Reads

FindProblem = Callable[[], Awaitable[str | None]]
"""Returns why a component is unhealthy, or None if it is healthy."""

_TIMEOUT_S = 5.0


class ComponentStatuses:
    def __init__(self, checks: Mapping[str, FindProblem], reads: Reads) -> None:
        self._checks, self._reads = checks, reads

    async def get(self, call: Call) -> Response:
        if call.info.name not in self._checks:
            raise errors.not_found("componentstatus", call.info.name)
        return await self._reads.respond(call, await self._check(call.info.name))

    async def list_objects(self, call: Call) -> Response:
        chosen = await parse_selection(call)
        entries = await asyncio.gather(*map(self._check, self._checks))
        snapshot = call.objects.take_snapshot([entry for entry in entries if chosen.matches(entry)], 0)
        return await self._reads.respond_list(call, snapshot, {})

    async def _check(self, name: str) -> Entry:
        problem = await self._checks[name]()
        condition = {"type": "Healthy", "status": "False" if problem else "True", "message": problem or "ok"}
        status = {"apiVersion": "v1", "kind": COMPONENT_STATUSES.kind, "metadata": {"name": name}}
        return Entry(name, encode({**status, "conditions": [condition]}), 0)


async def find_port_problem(port: int) -> str | None:
    """Reads /healthz on this machine. The components sign their certificates themselves, so it accepts any."""
    import aiohttp

    url = f"https://127.0.0.1:{port}/healthz"
    try:
        async with (
            asyncio.timeout(_TIMEOUT_S),
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=None)) as session,
            session.get(url, ssl=False, allow_redirects=False) as response,
        ):
            return None if response.status == 200 else f"HTTP probe failed with statuscode: {response.status}"
    except (TimeoutError, aiohttp.ClientError) as error:
        return f'Get "{url}": {str(error) or "timeout"}'


async def _find_no_problem() -> None:
    return None


PORTS: Mapping[str, FindProblem] = {
    "controller-manager": partial(find_port_problem, 10257),
    "scheduler": partial(find_port_problem, 10259),
}
"""The checks of components with their own processes."""
SAME_PROCESS: Mapping[str, FindProblem] = dict.fromkeys(PORTS, _find_no_problem)
"""The checks of components whose failure ends the apiserver's process."""
