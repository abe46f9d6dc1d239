"""`python -m k8sfromscratch.components.local_volumes`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.local_volumes.config import ProvisionerFlags


def run(flags: ProvisionerFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    from k8sfromscratch.components.local_volumes import app

    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("local-path-provisioner", ProvisionerFlags, run))
