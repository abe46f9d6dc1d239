"""`python -m k8sfromscratch.components.ingress`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.ingress.config import IngressFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.ingress.app")
    raise SystemExit(run_service("ingress", IngressFlags, run))
