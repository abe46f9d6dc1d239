"""Helpers that several tests share. Subject: manifests, manifest removal."""

import base64
import gzip
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import yaml

from k8sfromscratch import Cluster
from k8sfromscratch.machine_tool.api import Api, Object, read_manifests
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests import objects, releases
from k8sfromscratch.provisioning.manifests.steps import RECORD, Manifests
from k8sfromscratch.provisioning.model.sections.manifests import Source

CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
DATABASE = {
    "replicas": 0,
    "selector": {"matchLabels": {"app": "a"}},
    "template": {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}},
    "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
}


def run_helm(*words: str, **_: Any) -> str:
    if "template" in words or "--dry-run=server" in words:
        raise CommandFailed("the chart does not render")
    return "v3.0.0"


class Shop:
    """A namespace of the shared cluster, and a directory for the user's files."""

    def __init__(self, kubeconfig: Path, directory: Path) -> None:
        self.kubeconfig = kubeconfig
        self.directory = directory
        self.api = Api(kubeconfig)
        self.helm = Mock(side_effect=run_helm)
        self.name = directory.name.replace("_", "-")
        self.namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}}
        self.create(self.namespace)

    def build(self, kind: str, name: str, version: str = "v1", **fields: Any) -> Object:
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": self.name}, **fields}

    def create(self, manifest: Object, owner: Object | None = None) -> Object:
        if owner:
            identity = {"name": owner["metadata"]["name"], "uid": self.api.get(owner)["metadata"]["uid"]}
            reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], **identity}
            manifest = manifest | {"metadata": manifest["metadata"] | {"ownerReferences": [reference]}}
        self.api.request("POST", str(self.api.collection(manifest)), manifest)
        return manifest

    def create_claim(self, owner: Object | None = None) -> Object:
        return self.create(self.build("PersistentVolumeClaim", "data", spec=CLAIM), owner)

    def apply(self, *sources: Source, prune: bool = False) -> dict[str, str]:
        """Returns the reason to stay for each object that has left the file, by its name."""
        left = Manifests(self.kubeconfig, sources).apply(prune=prune)
        return {change.subject.name: change.reason for change in left}

    def write(self, *manifests: Object) -> Source:
        file = self.directory / "objects.yaml"
        file.write_text(yaml.safe_dump_all(manifests))
        return Source(path=str(file), wait=False)

    def install_release(self, *manifests: Object) -> Source:
        """Creates the objects and the record that helm would."""
        for manifest in manifests:
            self.create(manifest)
        info = {"status": "failed"}  # so that each deployment upgrades it
        content = {"name": "shop", "namespace": self.name, "info": info, "manifest": yaml.safe_dump_all(manifests)}
        encoded = base64.b64encode(gzip.compress(json.dumps(content).encode())).decode()
        secret = self.build("Secret", "release", stringData={"release": encoded})
        secret["metadata"]["labels"] = {"owner": "helm", "name": "shop", "version": "1"}
        self.create(secret)
        return Source(
            chart="oci://registry.example.org/shop", version="1.0.0", release="shop", namespace=self.name, wait=False
        )

    def has(self, manifest: Object) -> bool:
        found = self.api.get(manifest)
        return found is not None and "deletionTimestamp" not in found["metadata"]

    def is_free(self, claim: Object) -> bool:
        """Returns whether the claim exists, and the garbage collector has no reason to delete it."""
        return self.has(claim) and not self.api.get(claim)["metadata"].get("ownerReferences")


def convert(*words: str, stdin: str = "") -> str:
    path = words[-1].removeprefix("--filename=")
    return "".join(map(json.dumps, read_manifests(stdin if path == "-" else Path(path).read_text())))


@pytest.fixture(scope="module")
def kubeconfig() -> Iterator[Path]:
    with Cluster(nodes=0) as cluster:
        yield Path(cluster.kubeconfig)


@pytest.fixture
def shop(kubeconfig: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
    shop = Shop(kubeconfig, tmp_path)
    monkeypatch.setattr(objects, "_render", convert)
    monkeypatch.setattr(releases, "run_program", shop.helm)
    shop.api.request("DELETE", str(shop.api.locate(RECORD.build_stub())))
    return shop
