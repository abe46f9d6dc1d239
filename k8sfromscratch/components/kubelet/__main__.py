"""`python -m k8sfromscratch.components.kubelet`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.kubelet.configuration_file import KubeletCommandLine

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.kubelet.app")
    raise SystemExit(run_service("kubelet", KubeletCommandLine, run))
