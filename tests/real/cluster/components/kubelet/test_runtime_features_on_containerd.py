"""Features of newer runtimes work if the node reports them, and are refused otherwise.

Debian 12's containerd has none of them. The group `containerd2` of `make soak` runs these tests with all of them.
"""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.api.registry import NODES, SECRETS
from k8sfromscratch.core.containers.runtime_features import HandlerFeatures
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive
from tests.support.cluster.kubelet.fixtures import NODE, Cluster
from tests.support.runtimes.busybox_image import make_busybox_layer


async def find_features(cluster: Cluster) -> tuple[HandlerFeatures, bool]:
    """Returns what the Node object states about the default handler, and whether it supports strict groups."""
    status = (await cluster.client.get(NODES, NODE))["status"]
    default = next((h["features"] for h in status.get("runtimeHandlers", ()) if not h.get("name")), {})
    found = default.get("recursiveReadOnlyMounts", False), default.get("userNamespaces", False)
    has_strict_groups = status["features"]["supplementalGroupsPolicy"]
    if os.environ.get("KFS_RUNTIME_FEATURES") == "all":
        assert all(found) and has_strict_groups, status
    return HandlerFeatures(*found), has_strict_groups


async def read_root_id(cluster: Cluster, name: str) -> int:
    inside, outside, count = (await cluster.exec(name, "cat", "/proc/self/uid_map")).split()
    assert (inside, count) == ("0", "65536")
    return int(outside)


def test_pods_with_user_namespaces_have_their_own_ids_and_share_volumes(run_story, tmp_path: Path) -> None:
    shared = tmp_path / "shared"
    shared.mkdir()
    volumes = [{"name": "shared", "hostPath": {"path": str(shared)}}]
    volumes.append({"name": "secret", "secret": {"secretName": "key", "defaultMode": 0o400}})
    app = {"name": "app", "volumeMounts": [{"name": v["name"], "mountPath": f"/{v['name']}"} for v in volumes]}

    async def story(cluster: Cluster) -> None:
        secret = {"metadata": {"name": "key", "namespace": "default"}, "stringData": {"key": "value"}}
        await cluster.client.create(SECRETS, {"apiVersion": "v1", "kind": "Secret", **secret})
        await cluster.create("a", app, hostUsers=False, volumes=volumes)
        if not (await find_features(cluster))[0].has_user_namespaces:
            await cluster.event_with("a", "FailedCreatePodSandBox", "does not support user namespaces")
            assert await cluster.runtime.list_sandboxes() == []
            return
        await cluster.running("a")
        first = await read_root_id(cluster, "a")
        assert await cluster.exec("a", "sh", "-c", "cat /secret/key > /shared/file; id -u") == "0\n"
        assert (shared / "file").stat().st_uid == 0, "the owner on the node does not depend on the pod's IDs"

        await cluster.stop_kubelet()
        await cluster.start_kubelet()
        await cluster.create("b", app, hostUsers=False, volumes=volumes)
        await cluster.running("b")
        assert first >= 65536 and abs(await read_root_id(cluster, "b") - first) >= 65536
        assert await cluster.exec("b", "sh", "-c", "echo -n s >> /shared/file; cat /shared/file") == "values"

        # A restarted container gets the IDs of its sandbox.
        await cluster.exec("a", "kill", "1")
        await cluster.pod_where("a", lambda s: all(c["restartCount"] and c["ready"] for c in s["containerStatuses"]))

    run_story(story)


@pytest.fixture
def volume_with_a_mount(needs, tmp_path: Path) -> Iterator[Path]:
    needs("mount", root=True)
    inner = tmp_path / "volume" / "inner"
    inner.mkdir(parents=True)
    subprocess.run(["mount", "--types=tmpfs", "test", inner], check=True)
    yield inner.parent
    subprocess.run(["umount", inner], check=False, capture_output=True)  # `run_story` may have done it


def test_mounts_below_a_recursively_read_only_volume_are_read_only(run_story, volume_with_a_mount: Path) -> None:
    async def story(cluster: Cluster) -> None:
        is_supported = (await find_features(cluster))[0].has_recursive_read_only
        for mode, is_recursive in (("Disabled", False), ("IfPossible", is_supported), ("Enabled", True)):
            mount = {"name": "v", "mountPath": "/v", "readOnly": True, "recursiveReadOnly": mode}
            volume, name = {"name": "v", "hostPath": {"path": str(volume_with_a_mount)}}, mode.lower()
            await cluster.create(name, {"name": "app", "volumeMounts": [mount]}, volumes=[volume])
            if is_recursive and not is_supported:
                await cluster.event_with(name, "Failed", 'volume "v" requested recursive read-only mode')
                continue
            (status,) = (await cluster.running(name))["status"]["containerStatuses"]
            assert status["volumeMounts"][0]["recursiveReadOnly"] == ("Enabled" if is_recursive else "Disabled")
            assert ("Read-only" in await cluster.exec(name, "touch", "/v/inner/file")) == is_recursive

    run_story(story)


def test_strict_groups_exclude_those_of_the_image(run_story, containerd, tmp_path: Path) -> None:
    etc = tmp_path / "users" / "etc"
    etc.mkdir(parents=True)
    (etc / "passwd").write_text("alice:x:1000:1000::/:/bin/sh\n")
    (etc / "group").write_text("staff:x:50:alice\n")
    layers = [make_busybox_layer(tmp_path), make_layer(etc.parent, tmp_path / "users.tar.gz")]
    write_archive(tmp_path / "image.tar", "docker.io/library/groups:1", layers, ImageConfig())
    containerd.load_image(tmp_path / "image.tar")

    async def story(cluster: Cluster) -> None:
        _, is_supported = await find_features(cluster)
        for policy, groups in (("Merge", [50, 1000, 4000]), ("Strict", [1000, 4000])):
            context = {"runAsUser": 1000, "runAsGroup": 1000, "supplementalGroups": [4000]}
            name, app = policy.lower(), {"name": "app", "image": "groups:1"}
            await cluster.create(name, app, securityContext={**context, "supplementalGroupsPolicy": policy})
            if not is_supported:
                if policy == "Strict":
                    status = (await cluster.ended(name, "Failed"))["status"]
                    assert status["reason"] == "SupplementalGroupsPolicyNotSupported"
                continue
            (status,) = (await cluster.running(name))["status"]["containerStatuses"]
            assert sorted(map(int, (await cluster.exec(name, "id", "-G")).split())) == groups
            user = status["user"]["linux"]
            assert (user["uid"], user["gid"], sorted(user["supplementalGroups"])) == (1000, 1000, groups)

    run_story(story)
