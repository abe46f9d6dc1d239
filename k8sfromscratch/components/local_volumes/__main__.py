"""`python -m k8sfromscratch.components.local_volumes`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.local_volumes.config import ProvisionerFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.local_volumes.app")
    raise SystemExit(run_service("local-path-provisioner", ProvisionerFlags, run))
