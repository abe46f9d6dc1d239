import base64

import pytest

from k8sfromscratch.components.kubelet.decisions.volumes import (
    File,
    TokenRequest,
    VolumeSources,
    build_volume_files,
    token_requests,
    volume_references,
    volume_type,
)
from k8sfromscratch.core.containers.environment import ConfigError, Reference
from tests.support.fakes.pod_machine import make_pod

CONFIG = {"data": {"a": "1", "b": "2"}, "binaryData": {"c": base64.b64encode(b"\x00").decode()}}
SECRET = {"data": {"k": base64.b64encode(b"s").decode()}}
SOURCES = VolumeSources({"cfg": CONFIG}, {"sec": SECRET}, {TokenRequest("", 3607): "TOKEN"})


def test_a_config_map_volume_has_one_file_per_key():
    volume = {"name": "v", "configMap": {"name": "cfg", "defaultMode": 0o400}}
    assert build_volume_files(make_pod(), volume, SOURCES) == {
        "a": File(b"1", 0o400),
        "b": File(b"2", 0o400),
        "c": File(b"\x00", 0o400),
    }


def test_items_select_keys_paths_and_modes():
    volume = {"name": "v", "secret": {"secretName": "sec", "items": [{"key": "k", "path": "dir/file", "mode": 0o600}]}}
    assert build_volume_files(make_pod(), volume, SOURCES) == {"dir/file": File(b"s", 0o600)}
    volume["secret"]["items"][0]["key"] = "none"
    with pytest.raises(ConfigError, match="references non-existent key: none"):
        build_volume_files(make_pod(), volume, SOURCES)


def test_the_default_service_account_volume():
    pod = make_pod()
    volume = {
        "name": "kube-api-access",
        "projected": {
            "defaultMode": 420,
            "sources": [
                {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}},
                {"configMap": {"name": "cfg", "items": [{"key": "a", "path": "ca.crt"}]}},
                {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]}},
            ],
        },
    }
    assert token_requests(volume) == [TokenRequest("", 3607)]
    assert volume_references(volume) == [Reference("ConfigMap", "cfg", False)]
    files = build_volume_files(pod, volume, SOURCES)
    assert {path: file.content for path, file in files.items()} == {
        "token": b"TOKEN",
        "ca.crt": b"1",
        "namespace": b"default",
    }


def test_missing_objects_and_keys():
    with pytest.raises(ConfigError, match='configmap "x" not found'):
        build_volume_files(make_pod(), {"name": "v", "configMap": {"name": "x"}}, SOURCES)
    assert build_volume_files(make_pod(), {"name": "v", "secret": {"secretName": "x", "optional": True}}, SOURCES) == {}


def test_downward_volumes_contain_resources_of_the_selected_container():
    pod = make_pod({"name": "app", "resources": {"limits": {"memory": "64Mi"}}})
    item = {"path": "mem", "resourceFieldRef": {"containerName": "app", "resource": "limits.memory", "divisor": "1Mi"}}
    assert build_volume_files(pod, {"name": "v", "downwardAPI": {"items": [item]}}, SOURCES)["mem"].content == b"64"


@pytest.mark.parametrize("path", ["../x", "/etc/passwd", "a/../../b"])
def test_paths_outside_of_the_volume_are_rejected(path):
    volume = {"name": "v", "configMap": {"name": "cfg", "items": [{"key": "a", "path": path}]}}
    with pytest.raises(ConfigError, match="must stay within the volume"):
        build_volume_files(make_pod(), volume, SOURCES)


def test_unsupported_volume_types_are_rejected():
    with pytest.raises(ConfigError, match="volumes of type iscsi are not supported"):
        volume_type({"name": "v", "iscsi": {}})
    with pytest.raises(ConfigError, match="projected source of type later is not supported"):
        build_volume_files(make_pod(), {"name": "v", "projected": {"sources": [{"later": {}}]}}, SOURCES)
    assert volume_type({"name": "v"}) == "emptyDir"


@pytest.mark.parametrize(
    "security, expected",
    [
        ({}, File(b"TOKEN", 0o644)),
        ({"runAsUser": 1000}, File(b"TOKEN", 0o600, 1000)),
        ({"fsGroup": 2000}, File(b"TOKEN", 0o600)),
    ],
)
def test_only_the_users_of_a_pod_can_read_its_token(security, expected):
    pod, source = make_pod(), {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}}
    pod["spec"]["securityContext"] = security
    files = build_volume_files(pod, {"name": "v", "projected": {"sources": [source]}}, SOURCES)
    assert files == {"token": expected}


def test_containers_with_different_users_can_all_read_the_token():
    pod, source = make_pod(), {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}}
    pod["spec"]["containers"] = [{"name": "a", "securityContext": {"runAsUser": 1000}}, {"name": "b"}]
    files = build_volume_files(pod, {"name": "v", "projected": {"sources": [source]}}, SOURCES)
    assert files == {"token": File(b"TOKEN", 0o644)}
