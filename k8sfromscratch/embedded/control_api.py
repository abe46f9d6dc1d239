"""HTTP API that controls time, faults and nodes of an embedded cluster, for tests in any language.

    POST   /k8sfromscratch/advance?hours=25          advances the clock; also `days`, `minutes` and `seconds`
    POST   /k8sfromscratch/faults                    injects faults; the body is a JSON object with the fields of `Faults`
    DELETE /k8sfromscratch/faults                    ends the faults and returns the latest ones
    POST   /k8sfromscratch/nodes/NAME/disconnect     separates a simulated node from the apiserver
    POST   /k8sfromscratch/nodes/NAME/reconnect

It is on the apiserver's port, and only the administrator's token gives access. Its requests do not count as activity of
the cluster, because `advance` waits until the cluster is quiet.
"""

import hmac
from collections.abc import Mapping
from datetime import timedelta

import orjson

from k8sfromscratch.api.errors import BadRequest, MethodNotAllowed, NotFound, Unauthorized
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade, json_response
from k8sfromscratch.components.kubelet.simulated.decisions.faults import Faults
from k8sfromscratch.embedded.running import Running

PREFIX = "/k8sfromscratch/"
UNITS = ("days", "hours", "minutes", "seconds")


class ControlApi:
    def __init__(self, running: Running, token: str, others: Handler) -> None:
        """`others` answers the requests for all other paths."""
        self._running, self._token, self._others = running, token, others

    async def handle(self, request: Request) -> Response | Upgrade:
        if not request.path.startswith(PREFIX):
            return await self._others(request)
        sent = request.headers.get("authorization", "").removeprefix("Bearer ")
        if not hmac.compare_digest(sent.encode(), self._token.encode()):
            raise Unauthorized("Unauthorized")
        match request.method, request.path.removeprefix(PREFIX).split("/"):
            case "POST", ["advance"]:
                await self._running.advance(read_duration(request.query))
                return json_response({"time": self._running.clock.now().isoformat(timespec="seconds")})
            case "POST", ["faults"]:
                self._running.injector.start(read_faults(await request.read_body()))
                return json_response({})
            case "DELETE", ["faults"]:
                return json_response({"injected": self._running.injector.stop()})
            case "POST", ["nodes", name, "disconnect"]:
                await self._running.client.get(NODES, name)
                self._running.disconnected.add(name)
                return json_response({})
            case "POST", ["nodes", name, "reconnect"]:
                self._running.disconnected.remove(name)
                return json_response({})
            case _, ["advance"] | ["faults"] | ["nodes", _, "disconnect" | "reconnect"]:
                raise MethodNotAllowed("the server does not allow this method on the requested resource")
        raise NotFound("the server could not find the requested resource")


def read_duration(query: Mapping[str, list[str]]) -> float:
    """Returns the sum of all units in seconds. Raises BadRequest."""
    unknown = [name for name in query if name not in UNITS]
    if unknown:
        raise BadRequest(f"unknown parameter {unknown[0]!r}: use {', '.join(UNITS)}")
    try:
        seconds = timedelta(**{unit: float(query[unit][-1]) for unit in UNITS if unit in query}).total_seconds()
    except (ValueError, OverflowError) as error:
        raise BadRequest(f"the duration is invalid: {error}") from error
    if seconds < 0:
        raise BadRequest("the clock of a cluster cannot go back")
    return seconds


def read_faults(body: bytes) -> Faults:
    """Parses the body of a request that injects faults. Raises BadRequest."""
    try:
        return Faults(**orjson.loads(body or b"{}"))
    except (TypeError, ValueError) as error:
        raise BadRequest(f"the faults are invalid: {error}") from error
