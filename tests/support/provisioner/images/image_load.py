"""Helpers that several tests share. Subject: images, image load."""

import pytest

from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive

APP = "docker.io/library/app:1"


@pytest.fixture
def make_archive(tmp_path):
    """Returns a function that writes an OCI archive with one layer for each text."""

    def make(*texts, name=APP, file="app.tar"):
        layers = []
        for text in texts:
            tree = tmp_path / f"tree-{text}"
            tree.mkdir(exist_ok=True)
            (tree / text).write_text(text * 10_000)
            layers.append(make_layer(tree, tmp_path / f"{text}.tar.gz"))
        write_archive(tmp_path / file, name, layers, ImageConfig(cmd=["sh"]))
        return tmp_path / file

    return make
