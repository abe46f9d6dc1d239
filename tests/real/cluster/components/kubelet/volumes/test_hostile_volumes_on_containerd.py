"""Containers that try to access the node's files through their volumes. The tests create all files that are at risk."""

from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.components.kubelet.pods import pod_worker
from tests.support.cluster.kubelet.hostile_volumes_on_containerd import config_map


def test_volumes_from_api_objects_are_mounted_read_only(run_story):
    async def story(cluster):
        await cluster.client.create(CONFIG_MAPS, config_map(a="1"))
        volumes = [
            {"name": "cfg", "configMap": {"name": "cfg"}},
            {"name": "all", "projected": {"sources": [{"configMap": {"name": "cfg"}}]}},
            {
                "name": "down",
                "downwardAPI": {"items": [{"path": "a", "fieldRef": {"fieldPath": "metadata.name"}}]},
            },
        ]
        mounts = [{"name": v["name"], "mountPath": f"/v/{v['name']}", "readOnly": False} for v in volumes]
        mounts.append({"name": "cfg", "mountPath": "/v/key", "subPath": "a"})
        await cluster.create("writer", {"name": "app", "volumeMounts": mounts}, volumes=volumes)
        await cluster.running("writer")
        script = "cd /v; for d in cfg all down; do rm $d/..data; done; echo x >key"
        assert (await cluster.exec("writer", "sh", "-c", script)).count("Read-only file system") == 4

    run_story(story)


def test_a_sub_path_that_a_container_replaced_by_a_link_is_rejected(run_story, tmp_path):
    """The first container replaces a directory before the second one mounts it."""
    (tmp_path / "node").mkdir()

    async def story(cluster):
        mount = {"name": "v", "mountPath": "/v"}
        replace = f"rm -rf /v/data; ln -s {tmp_path}/node /v/data"
        await cluster.create(
            "pod",
            {"name": "app", "volumeMounts": [{**mount, "subPath": "data"}]},
            volumes=[{"name": "v", "emptyDir": {}}],
            initContainers=[
                {
                    "name": "first",
                    "image": "busybox",
                    "imagePullPolicy": "IfNotPresent",
                    "command": ["sh", "-c", replace],
                    "volumeMounts": [mount],
                }
            ],
        )
        await cluster.event_with("pod", "Failed", "subPath 'data' leads out of the volume")

    run_story(story)


def test_a_sub_path_to_a_key_works_again_after_an_update_and_a_restart(run_story, monkeypatch):
    monkeypatch.setattr(pod_worker, "REFRESH_S", 0.2)

    async def story(cluster):
        await cluster.client.create(CONFIG_MAPS, config_map(key="old"))
        mounts = [{"name": "cfg", "mountPath": "/key", "subPath": "key"}, {"name": "cfg", "mountPath": "/cfg"}]
        command = ["sh", "-c", "cat /key; echo; until [ $(cat /cfg/key) = new ]; do sleep 0.1; done"]
        volumes = [{"name": "cfg", "configMap": {"name": "cfg"}}]
        await cluster.create("pod", {"name": "app", "command": command, "volumeMounts": mounts}, volumes=volumes)
        await cluster.logged("pod", "old\n")
        await cluster.client.update(CONFIG_MAPS, config_map(key="new"))

        async def restarted() -> bool:
            return (await cluster.log("pod")).startswith("old\nnew\n")

        await cluster.until(restarted)

    run_story(story)


def test_a_restarted_kubelet_unmounts_sub_paths(run_story):
    """`run_story` waits until no files of pods remain."""

    async def story(cluster):
        mounts = [{"name": "v", "mountPath": "/v", "subPath": "a/b"}]
        await cluster.create("pod", {"name": "app", "volumeMounts": mounts}, volumes=[{"name": "v", "emptyDir": {}}])
        await cluster.running("pod")
        await cluster.stop_kubelet()
        await cluster.start_kubelet()

    run_story(story)
