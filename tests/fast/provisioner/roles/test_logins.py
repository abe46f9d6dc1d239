"""The registry and Prometheus need a password, which users find in a Secret and kubelets in their file."""

import base64
import json
from pathlib import Path

import bcrypt
import yaml

from k8sfromscratch.core.images.registry_credentials import read_docker_config, select_credentials
from k8sfromscratch.core.lifecycle import rotation
from k8sfromscratch.core.lifecycle.keys import PASSWORDS, KeySet
from k8sfromscratch.machine_tool.layout import MANIFESTS
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.roles.node import NODE_LOGINS
from tests.support.deploys.run import build_hosts, cluster_data, run_cluster


def test_servers_secrets_and_kubelets_have_the_same_passwords(tmp_path: Path) -> None:
    master, worker = build_hosts(cluster_data(tmp_path, registry=True, monitoring=True), workers=1)
    worker.write(File(NODE_LOGINS, json.dumps({"auths": {"example.com": {"auth": "YTpi"}}})))
    run_cluster([master, worker])

    def read_secret(name: str) -> dict[str, bytes]:
        data = next(yaml.safe_load_all(master.files[f"{MANIFESTS}/{name}.yaml"]))["data"]
        return {key: base64.b64decode(value) for key, value in data.items()}

    registry, prometheus = read_secret("registry-login"), read_secret("prometheus-login")
    users = yaml.safe_load(master.files["/etc/docker/registry/config.yml"])["auth"]["htpasswd"]["path"]
    user, digest = master.files[users].encode().strip().split(b":")
    assert user == registry["username"] and bcrypt.checkpw(registry["password"], digest)
    for host in (master, worker):
        entries = read_docker_config(host.files[NODE_LOGINS].encode())
        (found,) = select_credentials(f"{registry['host'].decode()}/app:1", entries)
        assert found.password.encode() == registry["password"]
    assert select_credentials("example.com/app", entries), "the user's entry stays"

    digest = yaml.safe_load(prometheus["web.yml"])["basic_auth_users"][prometheus["username"].decode()].encode()
    assert bcrypt.checkpw(prometheus["password"], digest) and prometheus["password"] != registry["password"]
    assert "--web.config.file=/etc/prometheus-login/web.yml" in master.files[f"{MANIFESTS}/monitoring.yaml"]
    assert {path.name for path in tmp_path.rglob("*-password.secret")} == set(PASSWORDS)


def test_a_rotation_of_the_certificates_retires_the_passwords() -> None:
    keys = rotation.begin(KeySet("c", files=dict.fromkeys(PASSWORDS, "old")), ("certificates",), {})
    assert not keys.files.keys() & set(PASSWORDS)
