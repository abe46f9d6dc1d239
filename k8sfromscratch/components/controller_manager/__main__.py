"""`python -m k8sfromscratch.components.controller_manager`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags


def run(flags: ControllerManagerFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    from k8sfromscratch.components.controller_manager import app

    memory.tune()
    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("kube-controller-manager", ControllerManagerFlags, run))
