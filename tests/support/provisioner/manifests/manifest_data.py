"""Helpers that several tests share. Subject: manifests, manifest data."""

import os
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.machine_tool.api import Object
from tests.support.programs.clients import HELM_PACKAGES, ensure_helm
from tests.support.provisioner.manifests.user_manifests import DEFINITION

UPGRADE = "update HelmRelease/shop in shop"


def use_helm(major: str, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = directory / f"helm-{major}"
    folder.mkdir()
    (folder / "helm").symlink_to(ensure_helm(major))
    monkeypatch.setenv("PATH", f"{folder}{os.pathsep}{os.environ['PATH']}")


@pytest.fixture(params=HELM_PACKAGES, ids="helm{}".format)
def helm(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    use_helm(request.param, tmp_path, monkeypatch)


def define(kind: str, *fields: str) -> Object:
    definition = deepcopy(DEFINITION)
    plural = f"{kind.lower()}s"
    definition["metadata"] = {"name": f"{plural}.example.org"}
    definition["spec"]["names"] = {"kind": kind, "plural": plural}
    properties = {field: {"type": "string"} for field in fields}
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"] = properties
    return definition


def write_definitions(chart: Path, *definitions: Object, **metadata: Any) -> None:
    (chart / "crds").mkdir(parents=True, exist_ok=True)
    (chart / "crds" / "all.yaml").write_text(yaml.safe_dump_all(definitions))
    metadata = {"apiVersion": "v2", "name": chart.name, "version": "1.0.0", **metadata}
    (chart / "Chart.yaml").write_text(yaml.safe_dump(metadata))
