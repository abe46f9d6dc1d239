"""`python -m k8sfromscratch.components.cri_dockerd`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.cri_dockerd.config import DockerFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.cri_dockerd.app")
    raise SystemExit(run_service("cri-dockerd", DockerFlags, run))
