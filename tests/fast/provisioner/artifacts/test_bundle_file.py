"""A bundle returns the files that went into it, and is rejected if it is damaged or from another release."""

from dataclasses import replace
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import bundle
from k8sfromscratch.provisioning.artifacts.build import Artifacts
from k8sfromscratch.provisioning.artifacts.bundle import BundledSystem, open_bundle, write_bundle
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.artifacts.node_bundle import Layer
from k8sfromscratch.provisioning.artifacts.project import Project
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.checks.error_codes import naming

PROJECT = Project({"k8sfromscratch/a.py": b""})


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(bundle, "CACHE_DIR", tmp_path / "cache")
    monkeypatch.setattr(bundle, "read_project", lambda: PROJECT)

    def write(name: str) -> Path:
        (tmp_path / name).write_text(f"content of {name}")
        return tmp_path / name

    def describe(architecture: str) -> BundledSystem:
        dependencies = write(f"d-{architecture}"), write(f"m-{architecture}")
        layers = [Layer(f"{kind}-1", write(f"{kind}-{architecture}")) for kind in ("system", "runtime", "registry")]
        environment = Environment(layers[0], layers[1], *dependencies, "d1", write("project"), PROJECT.hash, True)
        images = [
            Image(name, f"{name}:1", write(f"{name}-{architecture}"), "sha256:1") for name in ("user", "prometheus")
        ]
        artifacts = Artifacts(replace(environment, architecture=architecture), tuple(images), layers[2])
        return BundledSystem(artifacts, [write("chart.tgz")])

    write_bundle(tmp_path / "cluster.bundle", [describe("amd64"), describe("arm64")])
    return tmp_path / "cluster.bundle"


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_each_machine_gets_the_files_of_its_architecture(file: Path, architecture: str) -> None:
    system = open_bundle(file).select(architecture)
    artifacts = system.get_artifacts(monitoring=False)
    assert artifacts.environment.dependencies.read_text() == f"content of d-{architecture}"
    assert artifacts.environment.for_masters.read_text() == f"content of m-{architecture}"
    for layer in (artifacts.environment.system, artifacts.environment.runtime, artifacts.registry):
        assert layer.archive.read_text() == f"content of {layer.kind}-{architecture}"
    assert artifacts.environment.identity == f"d1 {PROJECT.hash}"
    assert [image.archive.read_text() for image in artifacts.images] == [f"content of user-{architecture}"]
    assert system.get_artifacts(monitoring=True).image("prometheus").reference == "prometheus:1"


def test_a_bundle_is_told_from_other_files(file: Path) -> None:
    assert [each for each in file.parent.iterdir() if bundle.is_bundle(each)] == [file]


def test_downloads_stay_private(file: Path) -> None:
    (chart,) = open_bundle(file).select("amd64").downloads
    assert chart.read_text() == "content of chart.tgz"
    assert [path.stat().st_mode & 0o77 for path in (file, chart.parent)] == [0, 0]


def test_another_system_or_release_is_rejected(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ProvisioningError, match=naming(Code.BUNDLE_MISMATCH, "amd64, arm64", "riscv64")):
        open_bundle(file).select("riscv64")
    monkeypatch.setattr(bundle, "read_project", lambda: Project({}))
    with pytest.raises(ProvisioningError, match=naming(Code.BUNDLE_MISMATCH, "same wheel")):
        open_bundle(file)


def test_a_damaged_bundle_is_rejected_and_leaves_nothing_that_a_good_one_would_use(file: Path) -> None:
    good = file.read_bytes()
    cut = good.index(b"content of prometheus-arm64")
    for content, message in (
        (
            good.replace(b"content of project", b"CONTENT of project"),
            naming(Code.BUNDLE_DAMAGED, "project", "checksum"),
        ),
        (good[: cut + 3], naming(Code.BUNDLE_DAMAGED)),
        (good[: cut - 512], naming(Code.BUNDLE_DAMAGED)),
        (good.replace(b'"format":3', b'"format":2'), naming(Code.BUNDLE_DAMAGED, "`kfs cluster bundle`")),
        (good.replace(b'"project"', b'"../a/bc"'), naming(Code.BUNDLE_DAMAGED, "`kfs cluster bundle`")),
        (b"name: a cluster file\n", naming(Code.BUNDLE_DAMAGED)),
        (b"", naming(Code.BUNDLE_DAMAGED)),
    ):
        file.write_bytes(content)
        with pytest.raises(ProvisioningError, match=message):
            open_bundle(file)
    file.write_bytes(good)
    environment = open_bundle(file).select("amd64").get_artifacts(monitoring=False).environment
    assert environment.project.read_text() == "content of project"
