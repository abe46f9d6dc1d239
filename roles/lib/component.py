"""systemd units of the project's components."""

from collections.abc import Sequence

from k8sfromscratch.roles.lib.artifacts import get_artifacts
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.services import get_patience, unit
from k8sfromscratch.roles.lib.settings import add_user_flags

PYTHON = "/opt/k8sfromscratch/bin/python"
WATCHDOG_S = 60
"""Time for which an event loop may stand still, also while the service imports its modules. The host's `patience`
multiplies it.
"""


def component_unit(
    name: str,
    module: str,
    *,
    argv: Sequence[str],
    reads: Sequence[File],
    description: str,
    package: str = "k8sfromscratch.components",
    stop_s: int = 20,
) -> str:
    """Returns the text of NAME.service. The service restarts if a flag, a file in `reads`, or the installed code
    changes. It runs PACKAGE.MODULE. systemd kills the process if it has not ended `stop_s` seconds after SIGTERM.
    """
    return unit(
        f"{name}.service.j2",
        reads=[*reads, get_artifacts().environment.identity],
        python=PYTHON,
        package=package,
        module=module,
        argv=add_user_flags(module, argv),
        description=description,
        stop_s=stop_s,
        watchdog_s=round(WATCHDOG_S * max(get_patience(), 1)),
    )
