"""`python -m k8sfromscratch.components.csi_sidecar`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.csi_sidecar.config import SidecarFlags


def run(flags: SidecarFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    from k8sfromscratch.components.csi_sidecar import app

    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("csi-sidecar", SidecarFlags, run))
