"""A user's tests, which `test_user_tests.py` runs with `--kfs-cluster`. Their order matters."""

import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.errors import SpecError

PASSWORD = "correct-horse-battery"
WEB = f"""
apiVersion: v1
kind: Secret
metadata: {{name: web}}
stringData: {{password: {PASSWORD}}}
---
apiVersion: v1
kind: Pod
metadata: {{name: web, labels: {{app: web}}}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: web
    image: loaded.example/web:1
    imagePullPolicy: Never
    command: [sh, -c, 'echo "started with $password"; echo Hello >/tmp/index.html; exec httpd -f -h /tmp']
    envFrom: [{{secretRef: {{name: web}}}}]
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{selector: {{app: web}}, ports: [{{port: 80}}]}}
"""
WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: refuse}
webhooks:
- name: refuse.example.org
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {name: none, namespace: none}}
  objectSelector: {matchLabels: {refuse: me}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
"""
FREE_BYTES = "df --block-size=1 --output=avail /var/tmp | tail -n 1"
BOOT = "cat /proc/sys/kernel/random/boot_id"


def build_config_map(name, **labels):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": labels}}


def list_config_maps(cluster):
    return {found["metadata"]["name"] for found in cluster.list("configmaps")}


@pytest.fixture
def count_answers(kfs_cluster, kfs_machines):
    addresses = {
        node["metadata"]["name"]: node["status"]["addresses"][0]["address"] for node in kfs_cluster.list("nodes")
    }

    def count(sender, receiver, pings=3):
        output = kfs_machines.run(sender, f"ping -q -c {pings} -i 0.01 -W 1 {addresses[receiver]} || true")
        return int(re.findall(r"(\d+) received", output)[0])

    return count


@pytest.fixture
def web(kfs_cluster, kfs_namespace):
    archive = next(Path(os.environ["IMAGES"]).glob("lab-busybox-amd64-*.tar"))
    kfs_cluster.load_image(archive, tag="loaded.example/web:1")
    kfs_cluster.apply(WEB, namespace=kfs_namespace)
    kfs_cluster.wait_for("pod/web", "Ready", namespace=kfs_namespace, timeout_s=120)


def test_ingress(kfs_cluster, kfs_namespace, web, tmp_path):
    key, certificate = tmp_path / "key", tmp_path / "certificate"
    names = ("-subj", "/CN=tls.example", "-addext", "subjectAltName=DNS:tls.example")
    subprocess.run(["openssl", "req", "-x509", "-nodes", *names, "-keyout", key, "-out", certificate], check=True)
    create = ("kubectl", f"--namespace={kfs_namespace}", "create")
    subprocess.run([*create, "secret", "tls", "tls", f"--cert={certificate}", f"--key={key}"], check=True)
    subprocess.run([*create, "ingress", "web", "--rule=web.example/*=web:80"], check=True)
    subprocess.run([*create, "ingress", "tls", "--rule=tls.example/*=web:80,tls=tls"], check=True)

    response = kfs_cluster.call_ingress("http://web.example/", timeout_s=180)
    assert (response.text, response.headers["content-TYPE"]) == ("Hello\n", "text/html")
    assert kfs_cluster.call_ingress("https://tls.example/", ca_file=certificate).text == "Hello\n"
    assert kfs_cluster.call_ingress("http://tls.example/", status=308).headers["Location"] == "https://tls.example/"
    with pytest.raises(TimeoutError, match="certificate verify failed"):
        kfs_cluster.call_ingress("https://tls.example/", timeout_s=3)
    with pytest.raises(TimeoutError, match=r"no Ingress has the host other\.example"):
        kfs_cluster.call_ingress("http://other.example/", timeout_s=2)
    with pytest.raises(AssertionError, match="not 200"):
        kfs_cluster.call_ingress("http://web.example/", method="POST", body="order")


def test_webhook(kfs_cluster, kfs_webhook):
    def refuse(review):
        return {**review, "response": {"uid": review["request"]["uid"], "allowed": False, "status": {"message": "no!"}}}

    kfs_webhook(WEBHOOK, refuse)
    with pytest.raises(Exception, match="no!"):
        kfs_cluster.apply(build_config_map("refused", refuse="me"))


def test_network_faults(kfs_machines, count_answers):
    with kfs_machines.partition("worker-1"):
        assert [count_answers("master-1", name) for name in ("worker-1", "master-2")] == [0, 3]
    with kfs_machines.partition("worker-1", "master-3"):
        assert [count_answers("master-1", name) for name in ("worker-1", "master-3", "master-2")] == [0, 0, 3]
    with kfs_machines.break_link("master-2", "worker-1"):
        assert [count_answers(name, "worker-1") for name in ("master-2", "master-1")] == [0, 3]
    with kfs_machines.lose_packets(20, "worker-1"):
        assert 255 < count_answers("master-1", "worker-1", 500) < 385


def test_faults_end_in_any_order(kfs_machines, count_answers):
    boot = kfs_machines.run("worker-1", BOOT)
    link = kfs_machines.break_link("master-1", "worker-1")
    pause = kfs_machines.pause("worker-1")
    assert count_answers("master-2", "worker-1") == 0
    link.undo()
    pause.undo()
    assert count_answers("master-1", "worker-1") == 3 and kfs_machines.run("worker-1", BOOT) == boot


def test_a_disconnected_node(kfs_cluster):
    kfs_cluster.disconnect_node("worker-1")
    kfs_cluster.wait_for("node/worker-1", "Ready=Unknown", timeout_s=90)


def test_another_master_serves_the_test(kfs_cluster, kfs_machines, kfs_namespace):
    kfs_cluster.wait_for("node/worker-1", "Ready", timeout_s=1)
    kfs_machines.cut_power("master-1")
    kfs_cluster.wait_for("node/master-1", "Ready=Unknown", timeout_s=120)
    kfs_cluster.apply(build_config_map("later"), namespace=kfs_namespace)
    with pytest.raises(SpecError, match="no running machine 'master-1'"):
        kfs_machines.pause("master-1")


def test_a_full_disk(kfs_cluster, kfs_machines):
    kfs_cluster.wait_for("node/master-1", "Ready", timeout_s=1)
    if os.environ["PROVIDER"] == "docker":
        with pytest.raises(SpecError, match="disk of its host"):
            kfs_machines.fill_disk("worker-1")
        return
    for folder in ("/mnt/shared", "/run", "/missing", "var"):
        with pytest.raises(SpecError, match="no folder on a disk"):
            kfs_machines.fill_disk("worker-1", folder=folder)
    kfs_machines.fill_disk("worker-1", free_bytes=3 << 30)
    assert abs(int(kfs_machines.run("worker-1", FREE_BYTES)) - (3 << 30)) < 20 << 20
    kfs_machines.fill_disk("worker-1")
    assert "No space left" in kfs_machines.run("worker-1", "head -c 50M /dev/zero 2>&1 >/root/file; rm -f /root/file")
    kfs_cluster.wait_for("node/worker-1", "DiskPressure", timeout_s=90)


@pytest.fixture(scope="module")
def prepared(kfs_cluster):
    kfs_cluster.apply(build_config_map("prepared"))


@pytest.mark.kfs_restore
@pytest.mark.parametrize("run", [1, 2])
def test_a_restore(kfs_cluster, kfs_machines, prepared, run):
    assert list_config_maps(kfs_cluster) & {"prepared", "damage"} == {"prepared"}
    assert kfs_machines.run("worker-1", "ls /root/damage /var/tmp/kfs-* 2>/dev/null || true") == ""
    kfs_cluster.apply(build_config_map("damage"))
    kfs_machines.run("worker-1", "touch /root/damage")


def test_that_fails(kfs_cluster, kfs_machines, web):
    kfs_machines.cut_power("master-3")
    pytest.fail("on purpose")


def test_that_is_killed(kfs_machines):
    if os.environ["PROVIDER"] != "docker":
        kfs_machines.fill_disk("worker-1")
    kfs_machines.partition("master-2")
    kfs_machines.pause("worker-1")
    os.kill(os.getpid(), signal.SIGKILL)


def test_after_the_kill(kfs_machines, count_answers):
    assert [count_answers("master-1", name) for name in ("master-2", "worker-1")] == [3, 3]
    assert kfs_machines.run("worker-1", "ls /var/tmp/kfs-* 2>/dev/null || true") == ""
