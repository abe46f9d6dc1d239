"""What a bundle gets for `manifests`, with the real kubectl, helm and skopeo."""

from argparse import Namespace
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.native_runtime.image_archive import read_images
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, manifest_digest, write_archive
from k8sfromscratch.provisioning.commands.bundle import collect_user_files
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.manifests import downloads
from k8sfromscratch.provisioning.manifests.objects import read_source, run_program
from k8sfromscratch.provisioning.model.sections.manifests import Source
from tests.support.programs.chart_repository import VERSIONS, serve_charts
from tests.support.provisioner.commands.bundle_manifests import write
from tests.support.provisioner.manifests.user_manifests import DEFINITION
from tests.support.runtimes.busybox_image import make_busybox_layer
from tests.support.runtimes.image_registry import serve_image_in_thread


@pytest.fixture
def folder(needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    needs("kubectl", "helm", "skopeo", "busybox")
    monkeypatch.setenv("HOME", str(tmp_path))
    return tmp_path


def build_pod(*images: str, **spec: object) -> dict[str, Any]:
    containers = [{"name": f"c{number}", "image": image} for number, image in enumerate(images)]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {"containers": containers} | spec}


def collect(folder: Path, entries: list[Any], *, runtime: str = "containerd", **flags: list[str]) -> Any:
    file = write(
        folder / "cluster.yaml",
        {"provider": "ssh", "manifests": entries, "bundle": "not written yet", "runtime": runtime},
    )
    return collect_user_files(Namespace(file=file, **{"image": [], "skip_image": []} | flags), ["amd64"], folder)


def test_downloads_replace_their_server(folder: Path) -> None:
    with serve_charts(folder) as url:
        write(folder / "served/pod.yaml", build_pod("localhost/kfs-busybox:1"))
        write(folder / "overlay/kustomization.yaml", {"resources": [f"{url}/pod.yaml"], "namePrefix": "my-"})
        entries = [
            {"chart": "shop", "repository": url, "version": VERSIONS[0], "release": "shop"},
            {"path": f"{url}/pod.yaml", "namespace": "shop"},
            {"kustomization": str(folder / "overlay")},
        ]
        files, images = collect(folder, [*entries, "served/pod.yaml"])
    chart, *others = (downloads.use_download(Source(**each), file) for each, file in zip(entries, files, strict=True))
    assert f'version: "{VERSIONS[0]}"' in run_program("helm", "template", chart.chart)
    assert [pod["metadata"] for each in others for pod in read_source(each)] == [
        {"name": "a", "namespace": "shop"},
        {"name": "my-a", "namespace": "default"},
    ]
    assert images == {"amd64": []}


def test_a_charts_images_follow_its_values_and_include_hooks(folder: Path) -> None:
    write(folder / "c/Chart.yaml", {"apiVersion": "v2", "name": "c", "version": "1.0.0", "kubeVersion": ">=1.37.0"})
    more = {"initContainers": [{"image": "init"}], "volumes": [{"image": {"reference": "volume"}}]}
    write(folder / "c/templates/pod.yaml", build_pod("app:{{ .Values.tag }}", **more))
    for hook in ("pre-install", "test"):
        metadata = {"generateName": hook, "annotations": {"helm.sh/hook": hook}}
        write(folder / f"c/templates/{hook}.yaml", build_pod(hook) | {"metadata": metadata})
    has = ".Capabilities.APIVersions.Has"
    conditions = {
        "upgrade": ".Release.IsUpgrade",
        "built-in": f'{has} "apps/v1/Deployment"',
        "custom": f'{has} "example.org/v1"',
    }
    for name, condition in conditions.items():
        write(
            folder / f"c/templates/{name}.yaml",
            "{{ if " + condition + " }}\n" + yaml.safe_dump(build_pod(name)) + "{{ end }}",
        )
    objects = downloads.render_entry(Source(chart=str(folder / "c"), release="a", values={"tag": 7}), [DEFINITION])
    assert dict(downloads.list_images(objects)).keys() == {"app:7", "init", "volume", "pre-install", *conditions}


def test_images_are_pulled_unless_given_or_skipped(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write_archive(archive := folder / "own.tar", "own.example/a:1", [make_busybox_layer(folder)], ImageConfig())
    digest, flags = manifest_digest(archive), {"image": [str(archive)], "skip_image": ["inner.example/*", "short"]}
    with serve_image_in_thread(archive) as host:
        write(folder / ".config/containers/registries.conf", f'[[registry]]\nlocation = "{host}"\ninsecure = true')
        write(
            folder / "pod.yaml",
            build_pod(f"{host}/a", f"{host}/b:1@{digest}", "own.example/a:1", "inner.example/a", "short", "!*:1"),
        )
        _, images = collect(folder, ["pod.yaml"], **flags)
        with pytest.raises(ProvisioningError, match="Docker cannot load"):
            collect(folder, ["pod.yaml"], runtime="docker", **flags)
    packed = [image.reference for each in images["amd64"] for image in read_images(each.archive)]
    assert packed == ["own.example/a:1", f"{host}/a:latest", f"{host}/b@{digest}"]
    assert f"asks the registry for {host}/a:latest" in capsys.readouterr().err
    with pytest.raises(CommandFailed, match=f"cannot be downloaded .* --skip-image {host}/a:latest"):
        collect(folder, ["pod.yaml"], **flags)
