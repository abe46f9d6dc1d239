"""The cache of the machines' root file systems."""

from contextlib import nullcontext
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import layers
from k8sfromscratch.provisioning.providers import node_image


def test_a_new_image_removes_old_recipes_but_not_the_image_of_another_release(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another lab may have built its image, and have no machine yet."""
    monkeypatch.setattr(node_image, "CACHE_DIR", tmp_path)
    monkeypatch.setattr(node_image, "cache_lock", lambda part: nullcontext())
    monkeypatch.setattr(node_image, "_install", lambda debian, root, *_: (root / "etc").mkdir())
    (tmp_path / "node-image" / "old-recipe").mkdir(parents=True)
    built = {node_image.ensure(debian, "containerd") for debian in ("bookworm", "trixie")}
    assert set((tmp_path / "node-image").iterdir()) == built


def test_another_version_does_not_remove_an_image_before_its_machines_exist(tmp_path, monkeypatch) -> None:
    (image := tmp_path / "image").mkdir()
    monkeypatch.setattr(node_image, "path", lambda *_: image)
    node_image.ensure("bookworm", "containerd")
    layers.prune(tmp_path, ())
    assert image.exists()
