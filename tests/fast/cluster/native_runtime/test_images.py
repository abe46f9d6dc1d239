"""The list of stored images."""

import asyncio
import io
import json
import os
from pathlib import Path

import pytest

from k8sfromscratch.components.cri_native.images import Images
from k8sfromscratch.native_runtime import images
from k8sfromscratch.native_runtime.documents import Digest
from k8sfromscratch.native_runtime.images import ImageStore, Layer
from tests.support.cluster.native_runtime.layers import digest, entry, pack


@pytest.mark.parametrize("user", ["\N{SUPERSCRIPT TWO}", "9" * 30])
def test_the_user_of_one_image_does_not_break_the_list_of_images(tmp_path: Path, user: str) -> None:
    store = ImageStore(tmp_path)
    store.add("app:1", digest(b""), json.dumps({"config": {"User": user}, "rootfs": {"diff_ids": []}}).encode(), [])
    assert asyncio.run(Images(store, tmp_path).ListImages(None)).images[0].username == user


def test_a_layer_is_on_the_disk_before_it_gets_its_name(tmp_path: Path, monkeypatch) -> None:
    archive, synced = pack(entry("program", b"code", uid=os.getuid(), gid=os.getgid())), []
    monkeypatch.setattr(images, "sync_file_system", lambda folder: synced.append((folder.name[0], os.listdir(folder))))
    config = json.dumps({"rootfs": {"diff_ids": [digest(archive)]}}).encode()
    layer = Layer(Digest(digest(archive)), len(archive), lambda: io.BytesIO(archive))
    ImageStore(tmp_path).add("app:1", digest(b""), config, [layer])
    assert synced == [(".", ["program"])]
