"""`python -m k8sfromscratch.components.log_collector`"""

import asyncio

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.log_collector.config import LogCollectorFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.log_collector.app")
    raise SystemExit(run_service("log-collector", LogCollectorFlags, run, new_event_loop=asyncio.new_event_loop))
