"""Measures the steps of a request or another operation, if its client or the configuration asks for it.

    with recording(trace):          one request
        …
        end_step("authorization")   a step that began when the previous one ended
        with measure("etcd"):       a step that begins here
            …

    with tracer.trace("syncPod", {…}):     an operation that is exported as a span, if the sampling rate selects it
        with measure("…"):                 a child of this span

Without a recording, `end_step` takes 0.1 µs and `measure` 0.3 µs.

The functions that handle a request call each other directly, so a context variable contains the trace.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext
from contextvars import ContextVar
from types import TracebackType
from typing import TYPE_CHECKING

from k8sfromscratch.component_base.clock import Clock, Env

if TYPE_CHECKING:  # few clusters trace requests
    from k8sfromscratch.component_base.telemetry.span_exporter import SpanExporter
    from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration
    from k8sfromscratch.core.telemetry.tracing.server_timing import ServerStep
    from k8sfromscratch.core.telemetry.tracing.traceparent import TraceParent

_MILLION = 1_000_000


class Recording:
    """The steps of one request, with times since its start. `traceparent` is the header for requests that belong to it."""

    def __init__(self, clock: Clock, traceparent: str = "") -> None:
        self._clock, self._started_s = clock, clock.monotonic()
        self.traceparent = traceparent
        self.steps: list[ServerStep] = []
        self.is_ended = False
        """Whether later steps are ignored. Tasks that the request has started can run longer."""

    def add(self, name: str, start_s: float) -> None:
        """Adds a step that ends now."""
        from k8sfromscratch.core.telemetry.tracing.server_timing import ServerStep

        self.steps.append(ServerStep(name, start_s, self.elapsed_s() - start_s))

    def find_last_end_s(self) -> float:
        return self.steps[-1].start_s + self.steps[-1].duration_s if self.steps else 0.0

    def elapsed_s(self) -> float:
        return self._clock.monotonic() - self._started_s


_present: ContextVar[Recording | None] = ContextVar("recording", default=None)
_NOT_RECORDED = nullcontext()


class _Measurement:
    __slots__ = ("_name", "_recording", "_start_s")

    def __init__(self, name: str, recording: Recording) -> None:
        self._name, self._recording, self._start_s = name, recording, 0.0

    def __enter__(self) -> None:
        self._start_s = self._recording.elapsed_s()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._recording.add(self._name, self._start_s)


def _find_recording() -> Recording | None:
    present = _present.get()
    return None if present is None or present.is_ended else present


def end_step(name: str) -> None:
    """Records the time since the end of the previous step, or since the start of the request."""
    recording = _find_recording()
    if recording is not None:
        recording.add(name, recording.find_last_end_s())


def measure(name: str) -> "_Measurement | nullcontext[None]":
    """Returns a context manager that records its block as a step of the present request."""
    recording = _find_recording()
    return _NOT_RECORDED if recording is None else _Measurement(name, recording)


def find_traceparent() -> str:
    """Returns the header `traceparent` for a request that belongs to the present recording, or an empty string."""
    present = _find_recording()
    return "" if present is None else present.traceparent


@contextmanager
def recording(present: Recording) -> Iterator[None]:
    """Records the steps of the block. Tasks that the block starts belong to it until the block ends."""
    token = _present.set(present)
    try:
        yield
    finally:
        present.is_ended = True
        _present.reset(token)


class SpanRecording(Recording):
    """`parent` is None if no caller records the trace. `own` is the span of this operation. `started_ns` is a Unix time."""

    def __init__(self, clock: Clock, parent: "TraceParent | None", own: "TraceParent") -> None:
        super().__init__(clock, str(own))
        self.parent, self.own = parent, own
        self.started_ns = int(clock.now().timestamp() * 1e9)


class Tracer:
    """Decides which operations of a component are recorded. `service` is its name in the exported spans.

    An operation is also recorded if its caller records the trace. Its request then has the header `traceparent`.
    """

    def __init__(self, service: str, env: Env, configuration: "TracingConfiguration | None" = None) -> None:
        self._service, self._clock, self._random = service, env.clock, env.rng
        self._rate = 0 if configuration is None else configuration.sampling_rate_per_million
        self.exporter = None if configuration is None else _create_exporter(configuration)

    def start(self, traceparent: str | None = None) -> SpanRecording | None:
        """Returns None if the operation is not recorded. `traceparent` is the header of its caller."""
        if traceparent is None and not self._rate:
            return None
        from k8sfromscratch.core.telemetry.tracing.traceparent import TraceParent, parse_traceparent

        parent = parse_traceparent(traceparent) if traceparent is not None else None
        if parent is not None and parent.is_sampled:
            return SpanRecording(self._clock, parent, TraceParent(parent.trace, self._create_id(64)))
        if self._rate and self._random.randrange(_MILLION) < self._rate:
            return SpanRecording(self._clock, None, TraceParent(self._create_id(128), self._create_id(64)))
        return None

    def export(
        self, ended: SpanRecording, name: str, kind: int, attributes: Mapping[str, str | int], error: str = ""
    ) -> None:
        """Exports an operation that ends now, with its steps."""
        if self.exporter is None:
            return
        from k8sfromscratch.core.telemetry.tracing.otlp import Span

        (trace, own, _), parent, start_ns = ended.own, ended.parent, ended.started_ns
        end_ns = start_ns + int(ended.elapsed_s() * 1e9)
        steps = [
            Span(
                self._service,
                step.name,
                trace,
                self._create_id(64),
                own,
                start_ns + int(step.start_s * 1e9),
                start_ns + int((step.start_s + step.duration_s) * 1e9),
            )
            for step in ended.steps
        ]
        span = parent.span if parent is not None else ""
        self.exporter.add(
            [Span(self._service, name, trace, own, span, start_ns, end_ns, kind, attributes, error), *steps]
        )

    @contextmanager
    def trace(self, name: str, attributes: Mapping[str, str | int]) -> Iterator[None]:
        """Records the block as one operation."""
        started = self.start()
        if started is None:
            yield
            return
        from k8sfromscratch.core.telemetry.tracing.otlp import INTERNAL

        error = ""
        try:
            with recording(started):
                yield
        except Exception as raised:
            error = str(raised) or type(raised).__name__
            raise
        finally:
            self.export(started, name, INTERNAL, attributes, error)

    def _create_id(self, bits: int) -> str:
        return f"{self._random.getrandbits(bits) or 1:0{bits // 4}x}"


def _create_exporter(configuration: "TracingConfiguration") -> "SpanExporter":
    """Imports the exporter, which few clusters use."""
    from k8sfromscratch.component_base.telemetry.span_exporter import SpanExporter

    return SpanExporter(configuration.url)
