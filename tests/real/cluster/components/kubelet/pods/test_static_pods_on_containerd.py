"""Static pods: manifests in a directory, their containers, and their mirror pods in the API."""

import yaml

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import EVENTS, PODS

NAME = "web-n1"
FOREVER = "trap 'exit 0' TERM; sleep 1000 & wait"


def write(directory, text="one", **spec):
    container = {
        "name": "app",
        "image": "busybox",
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", f"echo {text}; {FOREVER}"],
    }
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "web", "labels": {"tier": "system"}},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container], **spec},
    }
    # Editors replace files in this way.
    (directory / ".web.yaml").write_text(yaml.safe_dump(pod))
    (directory / ".web.yaml").rename(directory / "web.yaml")


async def logged(cluster, text):
    """Waits until the only container of the node has written this."""

    async def look():
        try:
            logs = [path.read_text() for path in cluster.options.log_root.glob("default_web-n1_*/app/0.log")]
        except FileNotFoundError:  # a thread of the kubelet deletes the log of the previous pod
            return False
        return len(logs) == 1 and f" {text}\n" in logs[0]

    await cluster.until(look)


def test_a_static_pod_runs_without_an_apiserver_and_appears_in_the_api_later(run_story, tmp_path):
    manifests = tmp_path / "manifests"
    manifests.mkdir()

    async def story(cluster):
        await cluster.create("normal")
        await cluster.running("normal")
        await cluster.stop_kubelet()
        cluster.network.fault = "refuse"
        write(manifests)
        await cluster.start_kubelet()
        await logged(cluster, "one")
        assert len(await cluster.runtime.list_containers()) == 2, "the normal pod still runs"
        cluster.network.fault = None
        pod = await cluster.until(lambda: find(cluster))
        await cluster.running(NAME)
        meta = pod["metadata"]
        assert (meta["labels"], meta["ownerReferences"][0]["kind"]) == ({"tier": "system"}, "Node")
        assert meta["annotations"]["kubernetes.io/config.mirror"] == meta["annotations"]["kubernetes.io/config.hash"]
        events = await cluster.until(lambda: started_events(cluster))
        assert events[0]["involvedObject"]["uid"] == meta["annotations"]["kubernetes.io/config.mirror"], (
            "`kubectl describe` searches for this uid"
        )
        (manifests / "web.yaml").unlink()
        await cluster.gone(NAME)

    run_story(story, manifests=manifests)


def test_a_pod_of_the_api_cannot_claim_to_be_static(run_story):
    async def story(cluster):
        source = {"fieldRef": {"fieldPath": "metadata.annotations['kubernetes.io/config.source']"}}
        container = {"name": "app", "image": "busybox", "imagePullPolicy": "IfNotPresent"}
        container |= {
            "command": ["sh", "-c", f"echo $SOURCE; {FOREVER}"],
            "env": [{"name": "SOURCE", "valueFrom": source}],
        }
        metadata = {"name": "web", "annotations": {"kubernetes.io/config.source": "file"}}
        spec = {"nodeName": "n1", "containers": [container], "automountServiceAccountToken": False}
        await cluster.client.create(PODS, {"metadata": metadata, "spec": spec}, namespace="default")
        await cluster.running("web")
        await cluster.logged("web", "api\n")

    run_story(story)


def test_a_false_mirror_does_not_get_the_status_of_another_pod(run_story):
    async def story(cluster):
        script = "until [ -e /tmp/go ]; do sleep 0.05; done; sleep 1"
        await cluster.create("web", {"name": "app", "command": ["sh", "-c", script]}, restartPolicy="Never")
        web = await cluster.running("web")
        metadata = {"name": "other", "annotations": {"kubernetes.io/config.mirror": web["metadata"]["uid"]}}
        spec = {"nodeName": "n1", "containers": [{"name": "app", "image": "busybox"}]}
        await cluster.client.create(PODS, {"metadata": metadata, "spec": spec}, namespace="default")
        await cluster.exec("web", "touch", "/tmp/go")
        await cluster.ended("web", "Succeeded")
        await cluster.gone("other")

    run_story(story)


def test_a_mirror_pod_follows_its_manifest(run_story, tmp_path):
    manifests = tmp_path / "manifests"
    manifests.mkdir()

    async def story(cluster):
        write(manifests)
        await cluster.until(lambda: find(cluster))
        first = await cluster.running(NAME)
        await cluster.client.delete(PODS, NAME, "default")
        second = await cluster.until(lambda: find(cluster, but=first))
        again = await cluster.running(NAME)
        assert second["metadata"]["uid"] == again["metadata"]["uid"]
        assert get_container(again) == get_container(first), "the containers continue to run"

        write(manifests, "two")
        await cluster.until(lambda: find(cluster, but=second))
        await logged(cluster, "two")
        assert get_container(await cluster.running(NAME)) != get_container(first)
        (manifests / "web.yaml").unlink()
        await cluster.gone(NAME)
        assert await cluster.runtime.list_sandboxes() == []

    run_story(story, manifests=manifests)


async def find(cluster, but=None):
    try:
        pod = await cluster.pod(NAME)
    except NotFound:
        return None
    return None if but is not None and pod["metadata"]["uid"] == but["metadata"]["uid"] else pod


async def started_events(cluster):
    events = (await cluster.client.list(EVENTS, "default"))["items"]
    return [e for e in events if e["involvedObject"]["name"] == NAME and e["reason"] == "Started"]


def get_container(pod):
    return pod["status"]["containerStatuses"][0]["containerID"]
