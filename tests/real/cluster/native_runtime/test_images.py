"""The store of images: names that move, and layers that are still in use."""

import io
import json
from pathlib import Path

import pytest

from k8sfromscratch.native_runtime.images import ImageError, ImageStore, Layer, StoredImage
from tests.support.cluster.native_runtime.layers import digest, entry, pack


def add(store: ImageStore, name: str, *files: str) -> StoredImage:
    """Adds an image with one layer for each file."""
    archives = [pack(entry(file, file.encode())) for file in files]
    layers = [Layer(digest(a), len(a), lambda a=a: io.BytesIO(a)) for a in archives]
    config = json.dumps({"rootfs": {"diff_ids": [layer.diff_id for layer in layers]}}).encode()
    return store.add(name, digest(config + b"manifest"), config, layers)


def test_a_name_moves_and_unused_layers_are_deleted(needs, tmp_path: Path) -> None:
    needs(root=True)
    store = ImageStore(tmp_path)
    old, new = add(store, "app:1", "base", "old"), add(store, "app:1", "base", "new")
    assert (old.layers[1], old.layers[0] == new.layers[0]) == (new.layers[1], False), "the base is shared"
    found = store.find("app:1")
    assert found is not None and found.id == new.id
    unnamed = store.find(old.id)
    assert unnamed is not None and unnamed.names == ()

    container = tmp_path / "containers" / "1"
    container.mkdir(parents=True)
    (container / "config.json").write_text(json.dumps({"layers": [str(store.layer_path(old.layers[0]))]}))
    store.remove(old.id)
    store.delete_unused_layers()
    assert store.layer_path(old.layers[0]).exists(), "a container uses it"
    (container / "config.json").unlink()
    store.delete_unused_layers()
    assert not store.layer_path(old.layers[0]).exists()
    assert all(store.layer_path(layer).exists() for layer in new.layers)


def test_a_stored_image_with_a_path_as_its_layer_is_not_used(needs, tmp_path: Path) -> None:
    needs(root=True)
    store = ImageStore(tmp_path)
    add(store, "app:1", "base")
    (file,) = (tmp_path / "images").glob("*.json")
    file.write_text(json.dumps({**json.loads(file.read_text()), "layers": ["../images"]}))
    assert store.find("app:1") is None


def test_a_layer_cannot_get_the_place_of_another_images_layer(needs, tmp_path: Path) -> None:
    """The digest of this text is the chain id of two layers."""
    needs(root=True)
    text = f"{digest(b'a')} {digest(b'b')}".encode()
    config = json.dumps({"rootfs": {"diff_ids": [digest(text)]}}).encode()
    with pytest.raises(ImageError, match="is damaged"):
        ImageStore(tmp_path).add("app:1", digest(b""), config, [Layer(digest(text), 1, lambda: io.BytesIO(text))])
