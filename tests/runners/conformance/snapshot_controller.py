"""Installs upstream's snapshot controller for the specs that need it.

It handles the snapshots of all drivers. It must therefore not run beside our `csi_sidecar`, which does the same job.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.provisioner.lab.csi_example import EXAMPLE
from tests.support.provisioner.lab.fixtures import Lab

SPECS = "CSI Mock volume snapshot"
"""Part of the names of these specs."""
NAME = "volume-snapshot-controller"
"""The specs read the metrics of the pod with this name, at port 9102."""
MANIFESTS = f"""
apiVersion: v1
kind: ServiceAccount
metadata: {{name: {NAME}, namespace: kube-system}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{name: {NAME}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}}
subjects: [{{kind: ServiceAccount, name: {NAME}, namespace: kube-system}}]
---
apiVersion: v1
kind: Pod
metadata: {{name: {NAME}, namespace: kube-system}}
spec:
  serviceAccountName: {NAME}
  containers:
    - name: controller
      image: registry.k8s.io/sig-storage/snapshot-controller:v8
      args: ["--http-endpoint=:9102"]
"""


@contextmanager
def installed(lab: Lab) -> Iterator[None]:
    """The nodes must reach the mirror with the image."""
    manifests = f"{(EXAMPLE / 'snapshots.yaml').read_text()}\n---{MANIFESTS}"
    lab.kubectl("apply", "-f", "-", stdin=manifests)
    try:
        lab.kubectl(
            "-n", "kube-system", "wait", f"pod/{NAME}", "--for=condition=Ready", "--timeout=120s", timeout_s=130
        )
        yield
    finally:
        lab.kubectl("delete", "-f", "-", "--timeout=120s", stdin=manifests, timeout_s=130)
