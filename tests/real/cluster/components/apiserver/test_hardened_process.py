"""Tests all security flags together, as the lab sets them.

kube-apiserver runs as a process with upstream's etcd and kubectl.
"""

import base64
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import orjson
import yaml
from jinja2 import Template

from k8sfromscratch.components.pki.app import ensure
from tests.support.cluster.apiserver.hardened_process import SPEC
from tests.support.programs.etcd_process import EtcdProcess
from tests.support.programs.ports import free_port

ROOT = Path(__file__).resolve().parents[5]
WITHIN_S = 120


def write_configuration(directory: Path) -> None:
    ensure(directory, SPEC, datetime.now(UTC))
    keys = [("key1", (directory / "encryption.secret").read_text().strip())]
    template = Template((ROOT / "templates/encryption.yaml.j2").read_text())
    (directory / "encryption.yaml").write_text(template.render(keys=keys))
    (directory / "tokens.csv").write_text('secret-token,ann,1,"system:masters"\n')
    limits = {
        "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1",
        "kind": "Configuration",
        "limits": [{"type": "Server", "qps": 1, "burst": 1}],
    }
    (directory / "limits.yaml").write_text(yaml.safe_dump(limits))
    plugins = [{"name": "EventRateLimit", "path": "limits.yaml"}]
    admission = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration", "plugins": plugins}
    (directory / "admission.yaml").write_text(yaml.safe_dump(admission))


def argv(directory: Path, etcd: EtcdProcess, port: int) -> list[str]:
    flags = {
        "etcd-servers": f"http://{etcd.endpoint}",
        "bind-address": "127.0.0.1",
        "secure-port": port,
        "tls-cert-file": directory / "apiserver.crt",
        "tls-private-key-file": directory / "apiserver.key",
        "tls-min-version": "VersionTLS13",
        "token-auth-file": directory / "tokens.csv",
        "service-account-issuer": "https://issuer.example",
        "service-account-key-file": directory / "sa.pub",
        "service-account-signing-key-file": directory / "sa.key",
        "encryption-provider-config": directory / "encryption.yaml",
        "encryption-provider-config-automatic-reload": "true",
        "audit-policy-file": ROOT / "templates/audit-policy.yaml",
        "audit-log-path": directory / "audit.log",
        "enable-admission-plugins": "AlwaysPullImages,DenyServiceExternalIPs,EventRateLimit",
        "admission-control-config-file": directory / "admission.yaml",
        "profiling": "false",
    }
    return [
        sys.executable,
        "-m",
        "k8sfromscratch.components.apiserver",
        *(f"--{name}={value}" for name, value in flags.items()),
    ]


@contextmanager
def apiserver(directory: Path, etcd: EtcdProcess) -> Iterator[Any]:
    """Yields a function that runs kubectl."""
    port = free_port()
    log = directory / "apiserver.log"
    with log.open("ab") as errors:
        process = subprocess.Popen(argv(directory, etcd, port), stdout=errors, stderr=errors)

    def kubectl(*words: str, stdin: str = "", fails: bool = False) -> str:
        options = [
            f"--server=https://127.0.0.1:{port}",
            f"--certificate-authority={directory / 'ca.crt'}",
            "--token=secret-token",
        ]
        done = subprocess.run(
            ["kubectl", *options, *words],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=WITHIN_S,
            env={**os.environ, "HOME": str(directory), "KUBECONFIG": "/dev/null"},
        )
        assert (done.returncode != 0) == fails, (done.stdout, done.stderr, log.read_text())
        return done.stderr if fails else done.stdout

    try:
        curl = [
            "curl",
            "--silent",
            "--fail",
            "--output",
            "/dev/null",
            "--cacert",
            str(directory / "ca.crt"),
            "--retry",
            "100",
            "--retry-all-errors",
        ]
        subprocess.run([*curl, "--retry-delay", "1", f"https://127.0.0.1:{port}/readyz"], check=True, timeout=WITHIN_S)
        yield kubectl
    finally:
        process.terminate()
        process.wait(timeout=WITHIN_S)
    assert process.returncode == 0, log.read_text()
    assert "Traceback" not in log.read_text(), log.read_text()


def test_secrets_are_unreadable_in_etcd_and_absent_from_the_audit_log(tmp_path: Path, needs: Any) -> None:
    needs("etcd", "etcdctl", "kubectl", "curl")
    write_configuration(tmp_path)
    with EtcdProcess(tmp_path / "etcd", upstream=True) as etcd:
        with apiserver(tmp_path, etcd) as kubectl:
            kubectl("create", "secret", "generic", "a", "--from-literal=password=open-sesame")
            kubectl("create", "deployment", "web", "--image=example.com/web")
            assert "Use of external IPs is denied" in kubectl("create", "-f", "-", stdin=SERVICE, fails=True)
            assert "404" in kubectl("get", "--raw", "/debug/pprof/", fails=True) or "not find" in kubectl(
                "get", "--raw", "/debug/pprof/", fails=True
            )
        with apiserver(tmp_path, etcd) as kubectl:
            encoded = kubectl("get", "secret", "a", "-o", "jsonpath={.data.password}")
            assert base64.b64decode(encoded) == b"open-sesame"
        assert "k8s:enc:secretbox:v1:key1:" in etcd.ctl(
            "get", "/registry/secrets/default/a", "--hex=false", "--write-out=fields"
        )
    log = (tmp_path / "audit.log").read_bytes()
    assert encoded.encode() not in log
    events = [orjson.loads(line) for line in log.splitlines()]
    logged = {
        (event["verb"], event["objectRef"]["resource"], event["level"])
        for event in events
        if event["user"]["username"] == "ann" and "objectRef" in event
    }
    assert {
        ("create", "secrets", "Metadata"),
        ("get", "secrets", "Metadata"),
        ("create", "deployments", "Request"),
    } <= logged


SERVICE = """
apiVersion: v1
kind: Service
metadata: {name: s}
spec: {ports: [{port: 80}], externalIPs: [192.0.2.1]}
"""
