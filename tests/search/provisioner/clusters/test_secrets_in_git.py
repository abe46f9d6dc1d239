"""The life of a lab whose files are extended and encrypted. No file and no output gets a plain secret."""

import base64
import json
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import IPv4Network
from pathlib import Path
from secrets import token_hex
from typing import Any

import pytest
import yaml

from tests.support.plain_secrets import find_plain_secrets, record_programs
from tests.support.programs.sops import Sops, sops
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.waiting import wait_until

__all__ = ["sops"]

KINDS = ("manifest", "generator", "file", "inline", "webhook", "logs", "printed")
SECRETS = {kind: f"{kind}{token_hex(8)}" for kind in KINDS}
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: %s}\nstringData: {password: %s}\n"
ENTRIES = ["db.yaml", "overlay"]
CHART = {"chart": "chart", "release": "shop", "values_files": ["values.yaml"], "values": {"b": SECRETS["inline"]}}
MACHINES_FILES = "etc root tmp var/backups var/lib/etcd var/log"


@pytest.fixture
def receiver() -> Iterator[tuple[int, set[str]]]:
    """Yields the port of a server for alerts and logs, and the paths and credentials that it has received."""
    received: set[str] = set()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            received.update((self.path, base64.b64decode(self.headers.get("Authorization", "")[6:]).decode()))
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            pass

    with ThreadingHTTPServer(("0.0.0.0", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port, received
        server.shutdown()


def write_files(cluster: Cluster, sops: Sops, server: str, *more: Any) -> None:
    """Writes the folder `shared`. `more` are further entries of `manifests`."""
    shared = cluster.file.parent / "shared"
    public = {
        "base.yaml": "{backups: true, workers: 3}",
        "overlay/kustomization.yaml": "secretGenerator: [{name: b, envs: [db.env], options: {disableNameSuffixHash: true}}]",
        "chart/Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}",
        "chart/templates/a.yaml": SECRET % ("c", '"{{ .Values.a }} {{ .Values.b }}"'),
    }
    for name, text in public.items():
        (shared / name).parent.mkdir(parents=True, exist_ok=True)
        (shared / name).write_text(text)
    settings = {
        "alerts": {"webhook": f"http://{server}/{SECRETS['webhook']}"},
        "log_endpoint": f"http://me:{SECRETS['logs']}@{server}/loki/api/v1/push",
        "manifests": [*ENTRIES, CHART, *more],
    }
    sops.encrypt(shared / "secrets.yaml", text=yaml.safe_dump(settings))
    sops.encrypt(shared / "db.yaml", text=SECRET % ("a", SECRETS["manifest"]))
    sops.encrypt(shared / "overlay/db.env", text=f"password={SECRETS['generator']}\n")
    sops.encrypt(shared / "values.yaml", text=f"a: {SECRETS['file']}")


def build_printing_pod(image: str) -> str:
    """Returns a pod that prints its password and fails, so that the diagnosis quotes it."""
    container = {
        "name": "a",
        "image": image,
        "imagePullPolicy": "Never",
        "command": ["sh", "-c", "echo login with $password has failed; exit 1"],
        "envFrom": [{"secretRef": {"name": "printed"}}],
        "terminationMessagePolicy": "FallbackToLogsOnError",
    }
    spec = {"initContainers": [container], "containers": [{"name": "b", "image": image, "imagePullPolicy": "Never"}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec}
    return f"{SECRET % ('printed', SECRETS['printed'])}---\n{yaml.safe_dump(pod)}"


def read_passwords(cluster: Cluster) -> list[str]:
    return [base64.b64decode(item["data"]["password"]).decode() for item in cluster.get("secrets", *"abc")["items"]]


def watch_briefly(cluster: Cluster, log: Path) -> None:
    command = cluster.build_command("watch", f"--name={cluster.name}")
    with (
        log.open("w") as output,
        subprocess.Popen(command, env=cluster.environment, stdout=output, stderr=output) as process,
    ):
        try:
            wait_until(lambda: process.poll() is not None or "watching 1 machines" in log.read_text())
        finally:
            process.send_signal(signal.SIGINT)
    assert process.returncode == 0, log.read_text()


def test_no_command_leaves_a_plain_secret(
    clusters: Clusters, sops: Sops, receiver: tuple[int, set[str]], tmp_path: Path
) -> None:
    cluster = clusters.lab(extends=["shared/base.yaml", "shared/secrets.yaml"])
    folder = cluster.file.parent
    cluster.environment |= record_programs(
        tmp_path / "traces", sops.variables["PATH"], "kubectl", "helm", "sops", "ssh"
    )
    port, received = receiver
    server = f"{IPv4Network(cluster.values['machine_cidr'])[1]}:{port}"
    write_files(cluster, sops, server)
    outputs: dict[str, str | bytes] = {}

    def kfs(*words: str, status: int | None = 0) -> str:
        done = cluster.kfs(*words, status=status)
        outputs[f"{len(outputs)}: {' '.join(words)}"] = done.stdout + done.stderr
        return done.stdout + done.stderr

    kfs("show", "--origins")
    kfs("plan", "--diff")
    kfs("apply")
    passwords = [SECRETS["manifest"], SECRETS["generator"], f"{SECRETS['file']} {SECRETS['inline']}"]
    assert read_passwords(cluster) == passwords
    kfs("plan", "--diff", "--exit-code")
    kfs("check", "--test-alert", f"--junit={tmp_path / 'check.xml'}")
    wait_until(lambda: {f"/{SECRETS['webhook']}", f"me:{SECRETS['logs']}"} <= received)

    backup = str(tmp_path / "backup.age")
    cluster.environment["KFS_BACKUP_PASSPHRASE"] = token_hex(8)
    kfs("backup", "create", backup)
    kfs("backup", "extract", backup, str(tmp_path / "extracted"))
    empty = tmp_path / "empty"
    shutil.copytree(folder / "shared", empty / "shared")
    run(cluster.build_command("restore", backup), cwd=empty, env=cluster.environment, status=3)
    restored = run(cluster.build_command("show", "--json"), cwd=empty, env=cluster.environment).stdout
    assert json.loads(restored) == json.loads(kfs("show", "--json"))

    watch_briefly(cluster, tmp_path / "watch.log")
    assert f"SOPS_AGE_KEY_FILE={sops.variables['SOPS_AGE_KEY_FILE']}" in kfs("watch", "--print-unit")
    shutil.rmtree(cluster.directory / "pki")
    kfs("take-over")
    kfs("snapshot", "save", "--yes", "first")
    kfs("snapshot", "restore", "--yes", "first")
    assert read_passwords(cluster) == passwords

    on_machine = cluster.access("master-1").argv(f"tar -C / -c --exclude=log-collector.credentials {MACHINES_FILES}")
    outputs["the machine's files"] = subprocess.run(on_machine, capture_output=True, check=False).stdout
    assert b"encrypted_files" in outputs["the machine's files"], "it has the cluster file for its backups"
    outputs["the machine's processes"] = cluster.ssh("master-1", "cat /proc/[0-9]*/cmdline", status=None)

    sops.encrypt(folder / "shared/pod.yaml", "--encrypted-regex=^stringData$", text=build_printing_pod(cluster.busybox))
    invalid = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "a", "labels": {"a": f"{SECRETS['manifest']}!"}},
    }
    sops.encrypt(folder / "shared/invalid.yaml", text=yaml.safe_dump(invalid))
    write_files(cluster, sops, server, "pod.yaml", "invalid.yaml")
    kfs("plan", "--diff", "--json")
    assert 'Invalid value: "(hidden)"' in kfs("apply", status=1)
    wait_until(lambda: "login with (hidden) has failed" in kfs("check", status=None))
    kfs("support", str(tmp_path / "support.tar.gz"))
    kfs("list")

    state = cluster.directory.parents[1]
    disks = [cluster.directory / "machines", *state.glob("snapshots/**/machines")]
    assert find_plain_secrets(SECRETS.values(), [folder, state, tmp_path], outputs, skipped=disks) == []
    kfs("snapshot", "delete", "--yes", "first")

    del cluster.environment["SOPS_AGE_KEY_FILE"]
    assert "encrypted" in kfs("list")
    kfs("stop", f"--name={cluster.name}")  # it and `destroy` need no key
