import pytest
import yaml

from k8sfromscratch.api.pods.static_pods import is_mirror_of, is_mirror_pod, is_static_pod
from k8sfromscratch.components.kubelet.decisions.static_pods import InvalidManifest, build_mirror_pod, build_static_pod

NODE = {"metadata": {"name": "n1", "uid": "u1"}}


def manifest(**spec):
    body = {"containers": [{"name": "etcd", "image": "etcd:3"}], "priorityClassName": "system-node-critical", **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "etcd", "namespace": "kube-system"}, "spec": body}


def read(pod, path="/m/etcd.yaml"):
    return build_static_pod(yaml.safe_dump(pod).encode(), path, "n1")


def test_a_static_pod_has_the_nodes_name_and_tolerates_its_taints():
    pod = read(manifest())
    assert (pod["metadata"]["name"], pod["metadata"]["namespace"], pod["spec"]["nodeName"]) == (
        "etcd-n1",
        "kube-system",
        "n1",
    )
    assert {"operator": "Exists", "effect": "NoExecute"} in pod["spec"]["tolerations"]
    assert (pod["spec"]["priority"], pod["spec"]["restartPolicy"]) == (2_000_001_000, "Always")
    assert is_static_pod(pod) and not is_mirror_pod(pod)


def test_its_uid_depends_on_its_content_and_file():
    uids = [read(manifest()), read(manifest()), read(manifest(hostNetwork=True)), read(manifest(), "/m/other.yaml")]
    first, second, *others = (pod["metadata"]["uid"] for pod in uids)
    assert first == second and first not in others


def test_a_mirror_pod_represents_one_content():
    old, new = read(manifest()), read(manifest(hostNetwork=True))
    mirror = build_mirror_pod(old, NODE)
    assert is_mirror_pod(mirror) and not is_static_pod(mirror)
    assert (is_mirror_of(mirror, old), is_mirror_of(mirror, new)) == (True, False)


@pytest.mark.parametrize(
    ("pod", "problem"),
    [
        ({"kind": "Pod"}, "does not contain a Pod of apiVersion v1"),
        ("text", "does not contain a Pod of apiVersion v1"),
        (manifest(containers=[]), "spec.containers: Required value"),
        (manifest(containers="x"), "containers"),
        (manifest(serviceAccountName="a"), "static pods may not reference serviceaccounts"),
        (manifest(volumes=[{"name": "v", "secret": {"secretName": "s"}}]), "static pods may not reference secrets"),
    ],
)
def test_invalid_manifests(pod, problem):
    with pytest.raises(InvalidManifest, match=problem):
        read(pod)


def test_a_file_that_is_not_yaml():
    with pytest.raises(InvalidManifest, match="error converting YAML to JSON"):
        build_static_pod(b"a: {", "/m/x.yaml", "n1")
