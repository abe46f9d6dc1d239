"""Renders the unit of a component without a cluster."""

from collections.abc import Sequence
from typing import Any

from k8sfromscratch.provisioning.operations.units import service


def render_unit(name: str, argv: Sequence[str] = ()) -> str:
    times: dict[str, Any] = {"start_s": 0, "stop_s": 20, "watchdog_s": 60}
    return service(name, command="program", argv=argv, is_upstream=False, description="", ca_file="", **times).text
