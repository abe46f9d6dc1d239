"""Sends a folder of manifests and a chart by dry run, and reads the report."""

import asyncio
import shutil
from collections.abc import Callable
from pathlib import Path

from tests.runners.manifests import apply_folder

CHART = Path(__file__).parent / "chart"
FILES = {
    "a/boat.yaml": """
apiVersion: example.com/v1
kind: Boat
metadata: {name: small, namespace: harbor}
spec: {masts: 2}
---
apiVersion: example.com/v1
kind: Boat
metadata: {name: wrong, namespace: harbor}
spec: {masts: many}
""",
    "b/crd.yaml": """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: boats.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: boats, kind: Boat}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties: {spec: {type: object, properties: {masts: {type: integer}}}}
""",
    "b/more.yaml": """
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: captain}}
- apiVersion: v1
  kind: Pod
  metadata: {name: crew}
  spec: {serviceAccountName: captain, containers: [{name: a, image: b}]}
- {apiVersion: extensions/v1beta1, kind: Ingress, metadata: {name: old}}
""",
    "values.yaml": "replicas: 3\n",
    "template.yaml": "apiVersion: v1\nkind: {{ .Values.kind }}\n",
}


def test_refusals_are_reported_with_their_file(tmp_path: Path, needs: Callable[..., None]) -> None:
    needs("helm")
    folder = tmp_path / "project"
    for name, text in FILES.items():
        file = folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    shutil.copytree(CHART, folder / "chart")
    report = asyncio.run(apply_folder(folder, Path(shutil.which("helm"))))
    assert {(each.file, each.name, each.status) for each in report.refusals} == {("a/boat.yaml", "wrong", 422)}
    assert "spec.masts" in report.refusals[0].message
    assert report.kinds["example.com/v1 Boat"] == 2 and report.kinds["apps/v1 Deployment"] == 1
    assert report.unserved == {"extensions/v1beta1 Ingress": 1}
    assert [each.file for each in report.unreadable] == ["template.yaml"]
