"""`python -m k8sfromscratch.embedded.node`"""

import asyncio

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.embedded.node.config import NodeFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.embedded.node.app")
    raise SystemExit(run_service("kubelet", NodeFlags, run, new_event_loop=asyncio.new_event_loop))
