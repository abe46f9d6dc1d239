"""All recipes in images/ are valid. Errors name the field."""

import os
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import node_bundle
from k8sfromscratch.provisioning.artifacts.debian_lock import read_lowest
from k8sfromscratch.provisioning.artifacts.images import RECIPES, load_recipe
from k8sfromscratch.provisioning.errors import MissingTool, SpecError
from k8sfromscratch.provisioning.providers import node_image

FILES = sorted(file for file in RECIPES.rglob("*.yaml") if file.parent != node_bundle.RECIPES)


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_recipes_are_valid_and_have_complete_names(file: Path) -> None:
    recipe = load_recipe(file)
    registry, _, rest = recipe.reference.partition("/")
    assert ("." in registry or registry == "localhost") and ":" in rest
    assert recipe.packages and read_lowest(file.stem)


@pytest.mark.parametrize("kind", ["system", "runtime", "registry"])
def test_the_recipes_of_the_node_bundle_are_valid_and_locked(kind: str) -> None:
    assert node_bundle.load_recipe(kind).packages and read_lowest(kind)


def test_an_image_that_changes_with_the_source_changes_its_name() -> None:
    for file in FILES:
        recipe = load_recipe(file)
        assert not recipe.wheels or "{hash}" in recipe.reference


def test_a_wrong_recipe_names_the_field(tmp_path: Path) -> None:
    file = tmp_path / "wrong.yaml"
    file.write_text("reference: docker.io/library/x:1\npackages: []\nentrypiont: [sh]\n")
    with pytest.raises(SpecError, match="entrypiont"):
        load_recipe(file)


def test_a_user_without_root_gets_an_error_before_anything_is_built(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(MissingTool, match=r"building the image of the machines needs root: run the command with sudo"):
        node_image.make_root("bookworm", tmp_path / "root", (), {}, "")
    assert list(tmp_path.iterdir()) == []


def test_no_stranger_can_publish_an_image_with_one_of_our_names() -> None:
    names = {file.stem: load_recipe(file).reference for file in FILES}
    assert [stem for stem, name in names.items() if not name.startswith(f"localhost/kfs-{stem}:")] == ["pause"]
