"""`kfs status` prints the diagnosis of `kfs cluster check`, as far as the API shows it."""

import json
from pathlib import Path

import pytest
from junitparser import JUnitXml

from k8sfromscratch import KUBERNETES_VERSION, Cluster
from k8sfromscratch.cli.main import main
from k8sfromscratch.client.kubeconfig import load_kubeconfig
from k8sfromscratch.core import backup_status
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.commands.processes import ProcessCluster
from k8sfromscratch.provisioning.model.decisions.findings import TOPICS
from tests.support.programs.etcd_cluster import until

Capture = pytest.CaptureFixture[str]


def test_status_and_check_have_one_report(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Capture) -> None:
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path)
    monkeypatch.setattr("k8sfromscratch.provisioning.commands.raise_on_signals", lambda: None)
    kubeconfig = tmp_path / "shop" / "admin.kubeconfig"
    kubeconfig.parent.mkdir()
    kubeconfig.with_name("process.lock").touch()
    status = ["status", f"--kubeconfig={kubeconfig}"]
    with Cluster() as cluster:
        kubeconfig.write_text(cluster.kubeconfig.read_text())
        until(lambda: main(status) == 0, "the simulated add-ons are ready")
        text = capsys.readouterr().out
        assert f"passed   services (Kubernetes {KUBERNETES_VERSION};" in text
        assert "skipped  pod network (it needs the machines)" in text
        assert text.endswith("is healthy, as far as its API shows.\n")

        failed_backup = json.dumps(backup_status.BackupStatus(error="no space")._asdict())
        labels = {"k8sfromscratch.io/simulated": "false"}
        metadata = {"name": "master-9", "labels": labels, "annotations": {backup_status.ANNOTATION: failed_backup}}
        cluster.apply({"apiVersion": "v1", "kind": "Node", "metadata": metadata})
        assert main([*status, "--json", f"--junit={tmp_path / 'report.xml'}"]) == 1
        of_status = json.loads(capsys.readouterr().out)
        assert main(["cluster", "check", "--name=shop"]) == 1
        assert "kfs cluster start --name shop" in capsys.readouterr().err
        with ProcessCluster("shop").hold("simulated"):
            assert main(["cluster", "check", "--name=shop", "--json"]) == 1
        of_check = json.loads(capsys.readouterr().out)
    assert of_status == of_check | {"name": load_kubeconfig([kubeconfig]).server}
    assert {(finding["topic"], finding["machine"]) for finding in of_status["findings"]} == {
        ("backups", "master-9"),
        ("nodes", "master-9"),
    }
    report = JUnitXml.fromfile(str(tmp_path / "report.xml"))
    assert (report.tests, report.failures) == (len(TOPICS), 2)

    assert main([*status, "--json"]) == 1
    of_ended = json.loads(capsys.readouterr().out)
    assert set(of_ended["topics"].values()) == {"failed", "skipped"} and len(of_ended["findings"]) == 1


def test_status_names_a_webhook_without_endpoints(capsys: Capture) -> None:
    webhook = {
        "name": "validate.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"namespace": "default", "name": "admission"}},
        "rules": [{"apiGroups": ["batch"], "apiVersions": ["v1"], "resources": ["jobs"], "operations": ["CREATE"]}],
    }
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    with Cluster() as cluster:
        cluster.apply(kind | {"metadata": {"name": "old"}, "webhooks": [webhook]})
        assert main(["status", f"--kubeconfig={cluster.kubeconfig}"]) == 1
        assert "its Service default/admission does not exist" in capsys.readouterr().out
        cluster.apply("{apiVersion: v1, kind: Service, metadata: {name: admission}, spec: {ports: [{port: 443}]}}")
        assert main(["status", f"--kubeconfig={cluster.kubeconfig}"]) == 1
        text = capsys.readouterr().out
    assert "has no ready endpoints" in text and "kubectl delete validatingwebhookconfiguration/old" in text


@pytest.mark.parametrize("text", ["{", "{}"])
def test_errors_in_the_kubeconfig_name_the_file(tmp_path: Path, text: str, capsys: Capture) -> None:
    file = tmp_path / "config"
    file.write_text(text)
    assert main(["status", "--kubeconfig", str(file)]) == 2
    assert str(file) in capsys.readouterr().err
