"""Records the requests to a server as spans."""

from http import HTTPStatus

from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.component_base.telemetry.tracing import Tracer, recording
from k8sfromscratch.core.telemetry.tracing.otlp import SERVER


class TracedHandler:
    """Records the requests to a server that another component records, or that the sampling rate selects."""

    def __init__(self, tracer: Tracer, inner: Handler) -> None:
        self._tracer, self._inner = tracer, inner

    async def handle(self, request: Request) -> Response | Upgrade:
        started = self._tracer.start(request.headers.get("traceparent"))
        if started is None:
            return await self._inner(request)
        with recording(started):
            response = await self._inner(request)
        status = response.status if isinstance(response, Response) else HTTPStatus.SWITCHING_PROTOCOLS
        attributes: dict[str, str | int] = {
            "http.request.method": request.method,
            "http.response.status_code": int(status),
        }
        name = f"{request.method} /{request.path.split('/')[1]}"
        self._tracer.export(
            started, name, SERVER, {**attributes, "url.path": request.path}, f"status {status}" if status >= 500 else ""
        )
        return response
