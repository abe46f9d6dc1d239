"""Converts the steps of `kfs trace` to spans: the command contains its requests and steps, a request those of the apiserver."""

from collections.abc import Callable, Iterator, Sequence

from k8sfromscratch.core.telemetry.tracing.otlp import CLIENT, INTERNAL, Span
from k8sfromscratch.core.telemetry.tracing.timeline import Step

COMMAND_SERVICE = "kfs trace"


def build_spans(
    command: str, trace: str, root: str, started_ns: int, steps: Sequence[Step], create_id: Callable[[], str]
) -> Iterator[Span]:
    """Yields the spans of a command that started at the Unix time `started_ns`. `root` is the span of the command."""

    def to_ns(time_s: float) -> int:
        return started_ns + int(time_s * 1e9)

    end_s = max((step.end_s for step in steps), default=0.0)
    yield Span(COMMAND_SERVICE, command, trace, root, "", started_ns, to_ns(end_s))
    for step in steps:
        own = create_id()
        yield Span(
            step.component,
            step.text,
            trace,
            own,
            root,
            to_ns(step.start_s),
            to_ns(step.end_s),
            kind=CLIENT if step.details else INTERNAL,
            error=step.text if step.is_problem else "",
        )
        for detail in step.details:
            start_s = step.start_s + detail.start_s
            yield Span(
                step.component, detail.name, trace, create_id(), own, to_ns(start_s), to_ns(start_s + detail.duration_s)
            )
