"""Helpers that several tests share. Subject: manifests, user manifests."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch import Cluster
from k8sfromscratch.embedded.python_api import BlockingCluster
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.provisioning.manifests.steps import Manifests
from k8sfromscratch.provisioning.model.sections.manifests import Source

SPACE = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
PODS = {
    "selector": {"matchLabels": {"app": "a"}},
    "template": {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}},
}
WIDGETS = {
    "group": "example.org",
    "scope": "Cluster",
    "names": {"kind": "Widget", "plural": "widgets"},
    "versions": [
        {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}},
    ],
}


def build(kind: str, name: str, version: str = "v1", namespace: str = "shop", **fields: Any) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


DEFINITION = build("CustomResourceDefinition", "widgets.example.org", "apiextensions.k8s.io/v1", spec=WIDGETS)


class Site:
    """A cluster, and a directory for the user's files."""

    def __init__(self, cluster: BlockingCluster, directory: Path) -> None:
        self.cluster, self.directory, self.api = cluster, directory, Api(Path(cluster.kubeconfig))
        self._count = 0

    def write(self, *objects: Object, **fields: Any) -> Source:
        """Each content has its own file, because a process reads each file once."""
        self._count += 1
        file = self.directory / f"{self._count}.yaml"
        file.write_text(yaml.safe_dump_all(objects))
        return Source(path=str(file), **{"wait": False} | fields)

    def write_chart(self, *objects: Object, **fields: Any) -> Source:
        chart = self.directory / "chart"
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
        (chart / "templates" / "all.yaml").write_text(yaml.safe_dump_all(objects))
        return Source(chart=str(chart), release="shop", namespace="shop", **{"wait": False} | fields)

    def deploy(self, *sources: Source, prune: bool = False) -> list[str]:
        """Returns the plan. Afterwards, only the deletions that need `prune` may remain."""
        manifests = Manifests(Path(self.cluster.kubeconfig), sources)
        planned = manifests.plan()
        manifests.apply(prune=prune)
        assert manifests.plan() == [change for change in planned if change.action == "delete" and not prune]
        return [f"{change.action} {change.subject}" for change in planned]

    def has(self, manifest: Object) -> bool:
        found = self.api.get(manifest)
        return found is not None and "deletionTimestamp" not in found["metadata"]


@pytest.fixture
def site(needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    needs("kubectl", "helm")
    monkeypatch.setenv("HOME", str(tmp_path))  # for the caches of kubectl and helm
    with Cluster(nodes=1) as cluster:
        yield Site(cluster, tmp_path)
