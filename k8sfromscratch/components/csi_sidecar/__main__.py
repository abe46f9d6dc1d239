"""`python -m k8sfromscratch.components.csi_sidecar`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.csi_sidecar.config import SidecarFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.csi_sidecar.app")
    raise SystemExit(run_service("csi-sidecar", SidecarFlags, run))
