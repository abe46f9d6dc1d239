"""`python -m k8sfromscratch.components.apiserver`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.apiserver.config import ApiServerFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.apiserver.app")
    raise SystemExit(run_service("kube-apiserver", ApiServerFlags, run))
