"""How a bundle reads the setting `manifests`."""

import shutil
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.manifests import downloads
from k8sfromscratch.provisioning.model.sections.manifests import Source
from tests.support.provisioner.commands.bundle_manifests import write
from tests.support.provisioner.commands.fixtures import User


@pytest.mark.parametrize("changed", ["base/text", "overlay/patch.yaml"])
def test_a_kustomization_is_named_by_the_content_of_its_parts(tmp_path: Path, changed: str) -> None:
    def name(root: str) -> str | None:
        return downloads.name_download(Source(path=str(tmp_path / root / "overlay")))

    generator = {"configMapGenerator": [{"name": "a", "files": ["key=text"], "literals": ["a=https://example.org"]}]}
    write(
        tmp_path / "a/overlay/kustomization.yaml",
        {"resources": ["../base"], "commonLabels": {"env": "prod"}, "transformers": ["plugin.yaml"]},
    )
    write(tmp_path / "a/base/kustomization.yaml", generator)
    write(tmp_path / "a/base/text", "one")
    write(tmp_path / "a/overlay/plugin.yaml", {"kind": "PatchTransformer", "path": "patch.yaml"})
    write(tmp_path / "a/overlay/patch.yaml", "one")
    assert name("a") is None
    write(tmp_path / "a/base/kustomization.yaml", generator | {"resources": ["git.example.org/a/b?ref=v1"]})
    shutil.copytree(tmp_path / "a", tmp_path / "moved")
    assert name("a") == name("moved") is not None
    write(tmp_path / "moved" / changed, "two")
    assert name("a") != name("moved")


def test_an_invalid_entry_is_named_with_its_line(user: User) -> None:
    write(user.home / "cluster.yaml", "name: a\nmanifests:\n- missing.yaml\n")
    assert "cluster.yaml:3: manifests" in user.kfs("bundle", "a.bundle", status=2).stderr


@pytest.mark.parametrize("masters", ["1", "[{name: m, address: 192.0.2.1}]"])
def test_a_misspelled_field_is_an_error(user: User, masters: str) -> None:
    write(user.home / "cluster.yaml", f"name: a\nmasters: {masters}\nmanifest: [a.yaml]\n")
    assert "do you mean manifests?" in user.kfs("bundle", "a.bundle", status=2).stderr


def test_the_bundle_does_not_replace_another_file(user: User) -> None:
    file = write(user.home / "cluster.yaml", "name: a\n")
    assert Code.OUTPUT_PATH_UNUSABLE.name in user.kfs("bundle", "cluster.yaml", status=2).stderr
    assert file.read_text() == "name: a\n"
