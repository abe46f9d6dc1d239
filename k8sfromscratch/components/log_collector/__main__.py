"""`python -m k8sfromscratch.components.log_collector`"""

import asyncio
from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.log_collector.config import LogCollectorFlags


def run(flags: LogCollectorFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    from k8sfromscratch.components.log_collector import app

    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("log-collector", LogCollectorFlags, run, new_event_loop=asyncio.new_event_loop))
