"""`python -m k8sfromscratch.components.scheduler`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.scheduler.config import SchedulerFlags


def run(flags: SchedulerFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    memory.limit_numpy_threads()
    from k8sfromscratch.components.scheduler import app

    memory.tune()
    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("kube-scheduler", SchedulerFlags, run))
