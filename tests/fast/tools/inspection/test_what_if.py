"""`kfs what-if` predicts the node of a pod and creates nothing."""

from pathlib import Path

import pytest
import yaml

from k8sfromscratch.cli.main import main
from k8sfromscratch.embedded.python_api import BlockingCluster

DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web}}
spec:
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      nodeSelector: {{kubernetes.io/hostname: {node}}}
      serviceAccountName: {account}
      containers: [{{name: web, image: nginx, resources: {{requests: {{cpu: "{cpu}"}}}}}}]
"""


def test_the_prediction_is_the_node_of_the_real_pod(
    cluster: BlockingCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "what-if"}})
    cluster.wait_for("serviceaccount/default", namespace="what-if", timeout_s=120)
    file, access = tmp_path / "web.yaml", ["--namespace=what-if", f"--kubeconfig={cluster.kubeconfig}"]

    def predict(node: str = "node-2", account: str = "default", cpu: str = "1") -> tuple[int, list[str]]:
        file.write_text(DEPLOYMENT.format(node=node, account=account, cpu=cpu))
        code = main(["what-if", "-f", str(file), *access])
        return code, capsys.readouterr().out.splitlines()

    code, lines = predict()
    assert code == 0 and lines[0] == "Pod web would run on node-2: the only node that can run it."
    assert "node-1  NodeAffinity: didn't match Pod's node affinity/selector" in lines
    assert cluster.list("pods", namespace="what-if") == []

    code, lines = predict(cpu="33")
    assert code == 1 and lines[0].startswith("Pod web would not run: 1 of 2 nodes has less than 33 free cpu")
    code, lines = predict(account="robot")
    assert code == 1 and "would not run: the apiserver would reject it" in lines[0]
    assert lines[1].startswith("Remedy: Run `kubectl create serviceaccount robot`")

    predict()
    cluster.apply(file, namespace="what-if")
    cluster.wait_for("deployment/web", "Available", namespace="what-if", timeout_s=120)
    assert cluster.list("pods", namespace="what-if")[0]["spec"]["nodeName"] == "node-2"


DEVICES = """
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: port.example.com}
spec: {selectors: [{cel: {expression: device.driver == "port.example.com"}}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: ports}
spec:
  driver: port.example.com
  nodeName: node-2
  pool: {name: node-2, generation: 1, resourceSliceCount: 1}
  devices: [{name: port-0}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: port}
spec: {spec: {devices: {requests: [{name: port, exactly: {deviceClassName: port.example.com}}]}}}
"""
DATABASE = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      resourceClaims: [{name: port, resourceClaimTemplateName: port}]
      containers:
      - {name: db, image: db, resources: {claims: [{name: port}]}, volumeMounts: [{name: data, mountPath: /data}]}
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
"""


def test_claims_that_controllers_create_for_a_pod_are_predicted(
    cluster: BlockingCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.apply(list(yaml.safe_load_all(DEVICES)), namespace="default")
    file = tmp_path / "db.yaml"
    file.write_text(DATABASE)
    assert main(["what-if", "-f", str(file), f"--kubeconfig={cluster.kubeconfig}"]) == 0
    assert capsys.readouterr().out.startswith("Pod db would run on node-2: the only node that can run it.")
    assert cluster.list("resourceclaims", namespace="default") == []


@pytest.mark.parametrize(
    ("text", "said"),
    [("{", "is not YAML"), ("kind: Service", "contains no pods"), (None, "cannot be read: No such file")],
)
def test_bad_files_are_reported_in_one_line(
    cluster: BlockingCluster, tmp_path: Path, text: str | None, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "pod.yaml"
    if text is not None:
        file.write_text(text)
    assert main(["what-if", "-f", str(file), f"--kubeconfig={cluster.kubeconfig}"]) == 1
    error = capsys.readouterr().err
    assert said in error and error.count("\n") == 1
