"""Records requests to the apiserver, and passes their steps on.

traceparent with the flag `sampled`      the response has the header Server-Timing with the steps. `kfs trace` reads it.
--tracing-config-file                    the collector receives the request and its steps as spans
"""

from typing import TYPE_CHECKING

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.telemetry.tracing import SpanRecording, Tracer
from k8sfromscratch.components.apiserver.requests.info import RequestInfo

if TYPE_CHECKING:  # few clients trace requests
    from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration


class RequestTracer(Tracer):
    def __init__(self, env: Env, configuration: "TracingConfiguration | None" = None) -> None:
        super().__init__("apiserver", env, configuration)

    def begin(self, request: Request) -> SpanRecording | None:
        """Returns None if the request is not recorded."""
        return self.start(request.headers.get("traceparent"))

    def end(self, recording: SpanRecording, info: RequestInfo, response: Response) -> None:
        """Adds the steps to the response, and exports them."""
        from k8sfromscratch.core.telemetry.tracing.otlp import SERVER
        from k8sfromscratch.core.telemetry.tracing.server_timing import format_server_timing

        if recording.parent is not None:
            response.headers["Server-Timing"] = format_server_timing(recording.steps)
        attributes: dict[str, str | int] = {
            "http.response.status_code": response.status,
            "url.path": info.path,
            "k8s.request.verb": info.verb,
        }
        name = f"{info.verb} {info.resource}" if info.is_resource else info.path
        self.export(recording, name, SERVER, attributes, f"status {response.status}" if response.status >= 500 else "")
