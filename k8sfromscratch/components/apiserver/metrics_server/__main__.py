"""`python -m k8sfromscratch.components.apiserver.metrics_server`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.apiserver.metrics_server.config import MetricsServerFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.apiserver.metrics_server.app")
    raise SystemExit(run_service("metrics-api", MetricsServerFlags, run))
