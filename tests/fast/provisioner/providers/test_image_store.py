"""Copies of the containerd data directory: shared files, but separate databases."""

from dataclasses import replace
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import node_bundle
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.providers import image_store
from tests.support.fake_machines.artifacts import build_artifacts


def ensure(node_image: Path, images: list[Image]) -> Path:
    return image_store.ensure(node_image, replace(build_artifacts(), images=tuple(images)))


@pytest.fixture
def store(tmp_path: Path) -> Path:
    store = tmp_path / "store"
    for name, text in (
        ("io.containerd.content.v1.content/blobs/sha256/1", "blob"),
        ("io.containerd.metadata.v1.bolt/meta.db", "images"),
        ("io.containerd.snapshotter.v1.overlayfs/metadata.db", "snapshots"),
        ("io.containerd.snapshotter.v1.overlayfs/snapshots/1/fs/etc/passwd", "root"),
    ):
        (store / name).parent.mkdir(parents=True)
        (store / name).write_text(text)
    return store


def test_unchanging_files_are_linked_and_databases_are_copied(store: Path, tmp_path: Path) -> None:
    machine = tmp_path / "machine"
    machine.mkdir()
    image_store.copy_to(store, machine)
    files = [file.relative_to(store) for file in store.rglob("*") if file.is_file()]
    assert {str(file.name) for file in files if not (machine / file).samefile(store / file)} == {
        "meta.db",
        "metadata.db",
    }
    assert all((machine / file).read_bytes() == (store / file).read_bytes() for file in files)


def test_machines_do_not_share_databases(store: Path, tmp_path: Path) -> None:
    one, other = tmp_path / "one", tmp_path / "other"
    for machine in (one, other):
        machine.mkdir()
        image_store.copy_to(store, machine)
    database = Path("io.containerd.metadata.v1.bolt/meta.db")
    with (one / database).open("r+") as file:
        file.write("IMAGES")
    assert (other / database).read_text() == (store / database).read_text() == "images"


@pytest.fixture
def made(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[list[str]]:
    """Replaces the command that fills the store. Each call creates the files that containerd would leave."""
    ran: list[list[str]] = []

    def run(argv: list[object], **_: object) -> str:
        words = [str(word) for word in argv]
        ran.append(words)
        store = next(Path(word) for word in words if word.endswith("/store"))
        for part in (*image_store.KEPT, "io.containerd.grpc.v1.introspection"):
            (store / part).mkdir()
        return ""

    monkeypatch.setattr(image_store, "run_alone", run)
    monkeypatch.setattr(node_bundle, "unpack", lambda layer: tmp_path / layer.name)
    monkeypatch.setattr(image_store, "CACHE_DIR", tmp_path)
    return ran


def test_a_store_is_created_once_for_its_images_and_without_an_identity(made: list[list[str]], tmp_path: Path) -> None:
    images = [Image("pause", "registry.k8s.io/pause:3.10", tmp_path / "shipped" / "pause-1.tar", "sha256:1")]
    store = ensure(tmp_path / "node-image", images)
    assert ensure(tmp_path / "node-image", images) == store
    (words,) = made
    assert words[-3:] == [str(tmp_path / "shipped"), f"{build_artifacts().environment.runtime.root}/bin", "pause-1.tar"]
    assert {part.name for part in store.iterdir()} == set(image_store.KEPT)


def test_changed_images_create_another_store_and_remove_the_old_one(made: list[list[str]], tmp_path: Path) -> None:
    def store_of(digest: str) -> Path:
        return ensure(
            tmp_path / "node-image", [Image("pause", "registry.k8s.io/pause:3.10", tmp_path / "pause.tar", digest)]
        )

    first = store_of("sha256:1")
    second = store_of("sha256:2")
    assert len(made) == 2 and list((tmp_path / "containerd").iterdir()) == [second] != [first]


def test_the_store_of_another_node_image_remains_as_long_as_that_image(made: list[list[str]], tmp_path: Path) -> None:
    def store_of(node_image: str, digest: str) -> Path:
        (tmp_path / node_image).mkdir(exist_ok=True)
        return ensure(tmp_path / node_image, [Image("pause", "pause:1", tmp_path / "pause.tar", digest)])

    first = store_of("bookworm", "sha256:1")
    store_of("trixie", "sha256:1")
    assert first.exists()
    (tmp_path / "bookworm").rmdir()
    assert [store_of("trixie", "sha256:2")] == list((tmp_path / "containerd").iterdir())
