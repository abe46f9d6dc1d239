"""`python -m k8sfromscratch.components.scheduler`"""

import os
from collections.abc import Awaitable

from k8sfromscratch.components.scheduler.config import SchedulerFlags
from k8sfromscratch.process import memory
from k8sfromscratch.process.clock import Env
from k8sfromscratch.process.service import run_service


def run(flags: SchedulerFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    # Otherwise numpy starts a thread for each processor, for linear algebra that the scheduler does not use.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    from k8sfromscratch.components.scheduler import app

    memory.tune()
    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("kube-scheduler", SchedulerFlags, run))
