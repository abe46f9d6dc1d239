"""`python -m k8sfromscratch.components.proxy`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.proxy.config import ProxyFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.proxy.app")
    raise SystemExit(run_service("kube-proxy", ProxyFlags, run))
