"""The list of stored images."""

import asyncio
import json
from pathlib import Path

import pytest

from k8sfromscratch.components.cri_native.images import Images
from k8sfromscratch.native_runtime.images import ImageStore
from tests.support.cluster.native_runtime.layers import digest


@pytest.mark.parametrize("user", ["\N{SUPERSCRIPT TWO}", "9" * 30])
def test_the_user_of_one_image_does_not_break_the_list_of_images(tmp_path: Path, user: str) -> None:
    store = ImageStore(tmp_path)
    store.add("app:1", digest(b""), json.dumps({"config": {"User": user}, "rootfs": {"diff_ids": []}}).encode(), [])
    assert asyncio.run(Images(store, tmp_path).ListImages(None)).images[0].username == user
