"""`kfs image load`: archives of images."""

import gzip
import io
import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from rich.console import Console

from k8sfromscratch.native_runtime.image_archive import InvalidArchive, read_images
from k8sfromscratch.provisioning.commands.images import commands as image_commands
from k8sfromscratch.provisioning.commands.images.targets import MachineTarget
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.images import sources as image_sources
from k8sfromscratch.provisioning.images.sources import find_images
from tests.support.provisioner.images.image_load import APP, make_archive

__all__ = ["make_archive"]


def convert_to_docker(archive: Path, *tags: str) -> Path:
    """Writes the format of `docker save` and `podman save`: uncompressed layers, and links from their old paths."""
    image = read_images(archive)[0]
    target = archive.with_suffix(".docker.tar")
    with tarfile.open(archive) as source, tarfile.open(target, "w") as sink:

        def add(name, content):
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            sink.addfile(entry, io.BytesIO(content))

        layers = []
        for number, layer in enumerate(image.layers):
            add(f"layer{number}.tar", gzip.decompress(source.extractfile(layer.member).read()))
            link = tarfile.TarInfo(f"old{number}/layer.tar")
            link.type, link.linkname = tarfile.SYMTYPE, f"../layer{number}.tar"
            sink.addfile(link)
            layers.append(link.name)
        add("config.json", source.extractfile(image.config.member).read())
        add("manifest.json", json.dumps([{"Config": "config.json", "RepoTags": tags, "Layers": layers}]).encode())
    return target


def rewrite(archive: Path, change) -> Path:
    """Copies an archive. `change(name, content)` returns the new content of a member, or None to omit it."""
    target = archive.with_suffix(".changed.tar")
    with tarfile.open(archive) as source, tarfile.open(target, "w") as sink:
        for member in source.getmembers():
            content = change(member.name, source.extractfile(member).read())
            if content is not None:
                member.size = len(content)
                sink.addfile(member, io.BytesIO(content))
    return target


def test_both_formats_contain_the_same_image(make_archive):
    oci = make_archive("a", "b")
    (image,) = read_images(oci)
    first, second = read_images(convert_to_docker(oci, "app:1", "example.com/app:2"))
    assert (image.reference, first.reference, second.reference) == (APP, APP, "example.com/app:2")
    assert image.config.digest == first.config.digest
    assert json.loads(image.manifest.content)["config"] == json.loads(first.manifest.content)["config"]
    assert read_images(oci, "mine:3")[0].reference == "docker.io/library/mine:3"


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        (lambda name, content: None if len(content) > 300 and "blobs" in name else content, "is missing"),
        (lambda name, content: content[:-1] + b"x" if "blobs" in name else content, "does not match its digest"),
        (lambda name, content: None if "blobs" not in name else content, "neither index.json nor manifest.json"),
        (lambda name, content: b"[]" if name == "index.json" else content, "is damaged"),
        (lambda name, content: content.replace(APP.encode(), b"1") if name == "index.json" else content, "the name of"),
    ],
)
def test_damaged_archives(make_archive, change, problem):
    with pytest.raises(InvalidArchive, match=problem):
        read_images(rewrite(make_archive("a"), change))


@pytest.mark.parametrize("kind", ["no name", "only a tag", "docker"])
def test_an_archive_without_a_name_needs_a_tag(make_archive, tmp_path, kind):
    if kind == "docker":
        archive = convert_to_docker(make_archive("a"))
    else:
        left = b"" if kind == "no name" else b"latest"
        archive = rewrite(make_archive("a"), lambda name, content: content.replace(APP.encode(), left))
    with pytest.raises(ProvisioningError, match="kfs image load --tag"):
        find_images([str(archive)], tmp_path)
    assert [image.reference for image in find_images([str(archive)], tmp_path, tag="app:1")] == [APP]
    with pytest.raises(ProvisioningError, match="--tag names one image"):
        find_images([str(archive)] * 2, tmp_path, tag="app:1")
    with pytest.raises(ProvisioningError, match="No:such:name"):
        find_images([str(archive)], tmp_path, tag="No:such:name")


def test_a_directory_with_an_oci_layout(make_archive, tmp_path, monkeypatch):
    monkeypatch.setattr(image_sources, "ENGINES", ())
    layout = tmp_path / "layout"
    layout.mkdir()
    with pytest.raises(ProvisioningError, match="a directory without an OCI layout"):
        find_images([str(layout)], tmp_path)
    subprocess.run(["tar", "-xf", make_archive("a"), "-C", layout], check=True)
    assert [image.reference for image in find_images([str(layout)], tmp_path)] == [APP]
    (layout / "index.json").unlink()
    with pytest.raises(ProvisioningError, match="cannot read the OCI layout"):
        find_images([str(layout)], tmp_path)


def test_an_image_for_another_architecture(make_archive):
    docker = convert_to_docker(make_archive("a"), "app:1")

    def change(name, content):
        return content.replace(b"amd64", b"arm64")

    with tarfile.open(docker) as source, tarfile.open(docker.with_suffix(".arm"), "w") as sink:
        for member in source.getmembers():
            content = change(member.name, source.extractfile(member).read()) if member.isreg() else b""
            sink.addfile(member, io.BytesIO(content))
    with pytest.raises(InvalidArchive, match="app:1 is for linux/arm64, and the machines are linux/amd64"):
        read_images(docker.with_suffix(".arm"))


def test_a_text_file_and_an_unknown_name(tmp_path, monkeypatch):
    (tmp_path / "notes").write_text("no archive")
    with pytest.raises(ProvisioningError, match="is not an archive of images"):
        find_images([str(tmp_path / "notes")], tmp_path)
    monkeypatch.setattr(image_sources, "ENGINES", ())
    with pytest.raises(ProvisioningError, match="none is neither a file nor an image on this host"):
        find_images(["none"], tmp_path)


def test_the_processor_of_the_nodes_selects_the_images(make_archive):
    def machine(architecture):
        return MachineTarget(lambda line: ["sh", "-c", f"uname() {{ echo {architecture}; }}; {line}"])

    names = [str(make_archive("a"))]
    with pytest.raises(ProvisioningError, match="linux/arm64"):
        image_commands.load(names, {"n1": machine("aarch64")}, Console())
    with pytest.raises(ProvisioningError, match=r"different processors \(n1 has arm64, n2 has amd64\)"):
        image_commands.load(names, {"n1": machine("aarch64"), "n2": machine("x86_64")}, Console())


def test_without_a_lab_the_command_explains_how_to_create_one(tmp_path):
    done = subprocess.run(
        [sys.executable, "-m", "k8sfromscratch.cli", "image", "--root", str(tmp_path), "list"],
        env={**os.environ, "KFS_LAB_DIR": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (
        1,
        "kfs: no cluster with containers runs: start one with `make lab` or `sudo kfs up --runtime native`, or select"
        " one of `kfs cluster list` with --name\n",
    )


@pytest.mark.parametrize("tag", ["", "app:1"])
def test_attestations_next_to_the_image_are_skipped(make_archive, tmp_path, tag):
    def add_attestation(name, content):
        if name != "index.json":
            return content
        index = json.loads(content)
        annotations = {"io.containerd.manifest.subject": index["manifests"][0]["digest"]}
        index["manifests"].append({"digest": "sha256:" + "0" * 64, "annotations": annotations})
        return json.dumps(index).encode()

    assert len(find_images([str(rewrite(make_archive("a"), add_attestation))], tmp_path, tag=tag)) == 1
