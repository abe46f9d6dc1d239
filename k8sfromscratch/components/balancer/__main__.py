"""`python -m k8sfromscratch.components.balancer`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.balancer.config import BalancerFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.balancer.app")
    raise SystemExit(run_service("apiserver-balancer", BalancerFlags, run))
