"""`python -m k8sfromscratch.components.cri_native`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.cri_native.config import NativeFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.cri_native.app")
    raise SystemExit(run_service("cri-native", NativeFlags, run))
