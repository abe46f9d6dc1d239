"""`python -m k8sfromscratch.embedded.control_plane`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.embedded.control_plane.config import ControlPlaneFlags


def run(flags: ControlPlaneFlags, env: Env) -> Awaitable[None]:
    """Imports the parts after the flags are parsed, so that `--help` is fast."""
    from k8sfromscratch.embedded.control_plane import app

    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("control-plane", ControlPlaneFlags, run))
