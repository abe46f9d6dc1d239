"""`python -m k8sfromscratch.components.flannel`"""

import asyncio

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.flannel.config import FlannelFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.flannel.app")
    raise SystemExit(run_service("flanneld", FlannelFlags, run, new_event_loop=asyncio.new_event_loop))
