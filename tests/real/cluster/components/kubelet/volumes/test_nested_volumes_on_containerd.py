"""Volumes that are mounted below the read-only volumes of API objects."""

from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.components.kubelet.pods import pod_worker
from tests.support.cluster.kubelet.hostile_volumes_on_containerd import config_map


def test_mounts_below_a_read_only_volume_survive_its_update(run_story, monkeypatch, tmp_path):
    monkeypatch.setattr(pod_worker, "REFRESH_S", 0.2)
    (tmp_path / "file").write_text("pod")
    items = [{"key": "a", "path": path} for path in ("a", "conf/a", "hidden")]
    name = {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}
    volumes = [
        {"name": "outer", "configMap": {"name": "cfg", "items": items}},
        {"name": "down", "downwardAPI": name},
        {"name": "all", "projected": {"sources": [{"downwardAPI": name}]}},
        {"name": "host", "hostPath": {"path": str(tmp_path / "file")}},
    ]
    mounts = [
        {"name": "down", "mountPath": "/app/conf/x/y/z"},
        {"name": "all", "mountPath": "/app//conf/x/"},
        {"name": "outer", "mountPath": "/app/"},
        {"name": "outer", "mountPath": "/app-plain"},
        {"name": "down", "mountPath": "/app/file", "subPath": "name"},
        {"name": "down", "mountPath": "/app/hidden", "subPath": "name"},
        {"name": "host", "mountPath": "/app/host"},
    ]
    read = "cd /app; cat a conf/a /app-plain/hidden conf/x/name conf/x/y/z/name file hidden host"

    async def story(cluster):
        await cluster.client.create(CONFIG_MAPS, config_map(a="1"))
        await cluster.create("pod", {"name": "app", "volumeMounts": mounts}, volumes=volumes)
        await cluster.running("pod")
        assert await cluster.exec("pod", "sh", "-c", read) == "111" + "pod" * 5
        await cluster.stop_kubelet()
        await cluster.client.update(CONFIG_MAPS, config_map(a="2"))
        await cluster.start_kubelet()

        async def is_updated() -> bool:
            return (await cluster.exec("pod", "sh", "-c", read)).startswith("222")

        await cluster.until(is_updated)
        assert await cluster.exec("pod", "sh", "-c", read) == "222" + "pod" * 5

    run_story(story)


def test_a_mount_below_a_sub_path_needs_the_whole_volume_or_a_directory_of_it(run_story):
    items = [{"key": "a", "path": path} for path in ("conf/a", "conf/extra/hidden")]
    volumes = [{"name": "outer", "configMap": {"name": "cfg", "items": items}}, {"name": "inner", "emptyDir": {}}]
    mounts = [
        {"name": "outer", "mountPath": "/whole", "subPath": "./"},
        {"name": "inner", "mountPath": "/whole/new"},
        {"name": "outer", "mountPath": "/part", "subPath": "conf"},
        {"name": "inner", "mountPath": "/part/extra"},
    ]

    async def story(cluster):
        await cluster.client.create(CONFIG_MAPS, config_map(a="1"))
        await cluster.create("pod", {"name": "app", "volumeMounts": mounts}, volumes=volumes)
        await cluster.running("pod")
        assert await cluster.exec("pod", "sh", "-c", "cp /part/a /whole/new/b; cat /part/extra/b") == "1"

    run_story(story)


def test_too_many_directories_for_mount_points_are_reported(run_story):
    async def story(cluster):
        mounts = [{"name": "v", "mountPath": path} for path in ("/v", "/v" * 1002)]
        volumes = [{"name": "v", "configMap": {"name": "none", "optional": True}}]
        await cluster.create("pod", {"name": "app", "volumeMounts": mounts}, volumes=volumes)
        await cluster.event_with("pod", "Failed", "more than 1000 directories")

    run_story(story)
