"""Renders the unit of a component without a cluster."""

from collections.abc import Sequence

from k8sfromscratch.provisioning.operations.units import service


def render_unit(name: str, argv: Sequence[str] = ()) -> str:
    return service(
        name, command="program", argv=argv, is_upstream=False, description="", start_s=0, stop_s=20, watchdog_s=60
    ).text
