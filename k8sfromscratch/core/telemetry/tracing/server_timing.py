"""The header `Server-Timing`: how long each step of a request took in the server.

    Server-Timing: authentication;dur=0.12;start=0.05, etcd;dur=2.41;start=0.61

All times are in milliseconds. `start` is the time since the server has received the request. Browsers show the header in
their developer tools. Source: W3C Server Timing.
"""

from collections.abc import Iterable
from typing import NamedTuple


class ServerStep(NamedTuple):
    name: str
    start_s: float
    duration_s: float


def format_server_timing(steps: Iterable[ServerStep]) -> str:
    return ", ".join(f"{step.name};dur={step.duration_s * 1e3:.3f};start={step.start_s * 1e3:.3f}" for step in steps)


def parse_server_timing(text: str) -> list[ServerStep]:
    """Returns the steps of a header. Ignores those without a duration, which other servers can send."""
    steps = []
    for entry in text.split(","):
        name, *parameters = (part.strip() for part in entry.split(";"))
        values = dict(parameter.partition("=")[::2] for parameter in parameters)
        try:
            steps.append(ServerStep(name, float(values.get("start", 0)) / 1e3, float(values["dur"]) / 1e3))
        except (KeyError, ValueError):
            continue
    return steps
