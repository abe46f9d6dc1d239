"""The files of static pods: which are read, and what invalid ones cause."""

import asyncio

from k8sfromscratch.components.kubelet.pods import manifests
from k8sfromscratch.components.kubelet.pods.manifests import Manifests


def write(path, name, image="i"):
    path.write_text(
        f"{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{containers: [{{name: c, image: {image}}}]}}}}"
    )


def follow(path, monkeypatch, *steps):
    """Returns the images of all pods by name, at the start and after each step."""
    monkeypatch.setattr(manifests, "CHECK_S", 0.001)
    found = []

    async def main():
        pods = {}
        watching = asyncio.create_task(Manifests(path, "n1").run(lambda changed: (pods.clear(), pods.update(changed))))
        for step in (lambda: None, *steps):
            step()
            await asyncio.sleep(0.05)
            found.append({p["metadata"]["name"]: p["spec"]["containers"][0]["image"] for p in pods.values()})
        watching.cancel()

    asyncio.run(main())
    return found


def test_valid_files_in_a_directory_are_pods(tmp_path, monkeypatch):
    write(tmp_path / "a.yaml", "a")
    write(tmp_path / ".hidden.yaml", "hidden")
    (tmp_path / "directory").mkdir()
    assert follow(
        tmp_path,
        monkeypatch,
        lambda: write(tmp_path / "a.yaml", "a", "new"),
        lambda: (tmp_path / "a.yaml").write_text("not a pod"),
        lambda: write(tmp_path / "b.yaml", "a", "of-the-second-file"),
        lambda: write(tmp_path / "b.yaml", "b"),
        lambda: (tmp_path / "a.yaml").unlink(),
    ) == [{"a-n1": "i"}, {"a-n1": "new"}, {"a-n1": "new"}, {"a-n1": "new"}, {"a-n1": "new", "b-n1": "i"}, {"b-n1": "i"}]


def test_the_path_can_be_a_file_that_does_not_exist_yet(tmp_path, monkeypatch):
    path = tmp_path / "pod.yaml"
    assert follow(path, monkeypatch, lambda: write(path, "a"), path.unlink) == [{}, {"a-n1": "i"}, {}]
