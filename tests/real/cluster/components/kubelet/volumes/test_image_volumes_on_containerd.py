"""Images that pods mount as volumes."""

import shutil

from k8sfromscratch.linux import mounts
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive


def load_models(containerd, tmp_path, *versions):
    """Loads the image `models:1`, with a layer for each version. Each layer replaces the file `version`."""
    layers = []
    for version in versions:
        tree = tmp_path / version
        (tree / "en").mkdir(parents=True)
        (tree / "version").write_text(version)
        (tree / "en" / version).write_text(f"words of {version}")
        shutil.copy(shutil.which("busybox"), tree / "busybox")
        layers.append(make_layer(tree, tmp_path / f"{version}.tar.gz"))
    write_archive(tmp_path / "models.tar", "docker.io/library/models:1", layers, ImageConfig())
    containerd.load_image(tmp_path / "models.tar")


def volume(reference="models:1", **more):
    return {"volumes": [{"name": "models", "image": {"reference": reference, **more}}]}


def mounting(name="app", **more):
    return {"name": name, "volumeMounts": [{"name": "models", "mountPath": "/models", **more}]}


def test_containers_read_the_files_of_an_image(run_story, containerd, tmp_path):
    load_models(containerd, tmp_path, "old", "new")

    async def story(cluster):
        file = mounting("file", subPath="en/old")
        await cluster.create("one", mounting(), mounting("part", subPath="en"), file, **volume())
        await cluster.running("one")
        assert await cluster.exec("one", "cat", "/models/version") == "new"
        assert await cluster.exec("one", "ls", "/models", "/models/en") == (
            "/models:\nbusybox\nen\nversion\n\n/models/en:\nnew\nold\n"
        )
        assert await cluster.exec("one", "/models/busybox", "echo", "hello") == "hello\n"
        assert "Read-only file system" in await cluster.exec("one", "touch", "/models/version")
        assert await cluster.exec("one", "cat", "/models/old", container="part") == "words of old"
        assert await cluster.exec("one", "cat", "/models", container="file") == "words of old"

        await cluster.stop_kubelet()
        await cluster.start_kubelet()
        await cluster.create("two", mounting(), **volume(pullPolicy="Never"))
        await cluster.running("two")
        assert len(mounts.mount_points(tmp_path)) == 4

    run_story(story)
    assert mounts.mount_points(tmp_path) == []


def test_an_image_of_one_layer(run_story, containerd, tmp_path):
    load_models(containerd, tmp_path, "only")

    async def story(cluster):
        await cluster.create("one", mounting(), **volume())
        await cluster.running("one")
        assert await cluster.exec("one", "cat", "/models/version") == "only"
        assert "Read-only file system" in await cluster.exec("one", "touch", "/models/version")

    run_story(story)


def test_a_container_waits_for_the_image_that_it_mounts(run_story, containerd, tmp_path):
    load_models(containerd, tmp_path, "only")

    async def story(cluster):
        await cluster.create("absent", mounting(), {"name": "other"}, **volume("absent:1", pullPolicy="Never"))
        await cluster.create("part", mounting(subPath="fr"), **volume())

        def waiting(status):
            return {c["name"]: c["state"] for c in status.get("containerStatuses") or ()}.get("app", {}).get("waiting")

        found = await cluster.pod_where("absent", lambda s: "running" in str(s.get("containerStatuses")))
        message = 'Container image "absent:1" is not present with pull policy of Never'
        assert waiting(found["status"]) == {"reason": "ErrImageNeverPull", "message": message}
        found = await cluster.pod_where("part", lambda s: "CreateContainerConfigError" in str(s))
        message = "volume 'models': subPath 'fr' does not exist, and the volume is read-only"
        assert waiting(found["status"])["message"] == message

    run_story(story)
