"""The files with credentials that settings name can be encrypted, and a plan needs no key of the bucket's.

A table replaces the program here. tests/search/provisioner/environments runs the real sops.
"""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning import decrypted, sops
from k8sfromscratch.provisioning.cluster import alerts
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import watch
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.history.inputs import Inputs
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.registries import read_registries
from k8sfromscratch.provisioning.model.sections.storage import open_credentials
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.roles.backup import DIRECTORY, backup
from tests.support.checks.error_codes import naming
from tests.support.deploys.run import build_hosts, cluster_data, run_role
from tests.support.plain_secrets import find_plain_secrets

SECRET = "T0KEN-51c9e7"
CREDENTIALS = f"aws_access_key_id = a\naws_secret_access_key = {SECRET}\n"


class Table(dict[str, bytes]):
    """The plain content of each encrypted text whose key the user has."""

    def encrypt(self, file: Path, plain: str, encoding: str = "utf-8") -> str:
        text = json.dumps({"data": f"ENC[AES256_GCM,data:{len(self)},iv:YQ==,tag:YQ==,type:str]", "sops": {}})
        self[text] = plain.encode(encoding)
        file.parent.mkdir(exist_ok=True)
        file.write_text(text)
        return str(file)

    def decrypt(self, text: str, kind: str) -> bytes:
        if text not in self:
            raise ValueError("sops has no key")
        return self[text]


@pytest.fixture
def table(monkeypatch: pytest.MonkeyPatch) -> Iterator[Table]:
    table = Table()
    monkeypatch.setattr(sops, "_run", table.decrypt)
    yield table
    decrypted.forget()


def build_backups(credentials_file: str) -> dict:
    return {"destination": "s3://backups/shop", "s3": {"credentials_file": credentials_file}}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_master_gets_the_plain_credentials_of_the_bucket(tmp_path: Path, table: Table, encoding: str) -> None:
    file = table.encrypt(tmp_path / "bucket", CREDENTIALS, encoding)
    (master,) = build_hosts(cluster_data(tmp_path, backups=build_backups(file)), workers=0)
    run_role(backup, master)
    assert find_plain_secrets([SECRET], outputs=master.files) == [f"{DIRECTORY}/s3_credentials: {SECRET}"]


def test_a_plan_notices_new_credentials_of_the_bucket_without_their_key(tmp_path: Path, table: Table) -> None:
    def compute_digest() -> str:
        values = {"backups": build_backups(str(tmp_path / "bucket"))}
        return Inputs(values, ClusterSettings.model_validate(values), [], []).compute_digest("key")

    file = table.encrypt(tmp_path / "bucket", CREDENTIALS)
    before = compute_digest()
    table.encrypt(tmp_path / "bucket", CREDENTIALS.upper())
    table.clear()
    assert compute_digest() != before
    with pytest.raises(ProvisioningError, match=naming(Code.DECRYPTION_FAILED, "bucket is encrypted")):
        open_credentials(file)


def test_wrong_credentials_are_named_without_their_content(tmp_path: Path, table: Table) -> None:
    with pytest.raises(ProvisioningError, match=naming(Code.INVALID_SETTING, "exactly one")) as caught:
        open_credentials(table.encrypt(tmp_path / "bucket", SECRET))
    assert SECRET not in str(caught.value)


def test_the_files_of_alerts(tmp_path: Path, table: Table) -> None:
    url = f"https://example.org/{SECRET}"
    mail = {"server": "mail.example.org:587", "sender": "a@example.org", "to": "b@example.org", "user": "a"}
    mail["password_file"] = table.encrypt(tmp_path / "password", "pa55word\n")
    receivers = {"webhook": table.encrypt(tmp_path / "webhook", f"{url}\n"), "mail": mail}
    text = "".join(alerts.build_files(ClusterSettings.model_validate({"alerts": receivers})).values())
    assert url in text and "pa55word" in text
    assert str(ProvisioningError(f"{url} refuses pa55word")) == "(hidden) refuses (hidden)"


def test_the_files_of_registries(tmp_path: Path, table: Table) -> None:
    hosts = f'[host."https://mirror.example.org".header]\nAuthorization = "Basic {SECRET}"\n'
    table.encrypt(tmp_path / "docker.io" / "hosts.toml", hosts)
    assert read_registries(str(tmp_path)) == {"docker.io/hosts.toml": hosts}


@pytest.mark.parametrize(("setting", "is_needed"), [("alerts: {webhook: file}", True), ("manifests: [file]", False)])
def test_the_unit_of_watch_gets_the_key_of_a_setting(
    tmp_path: Path, table: Table, monkeypatch: pytest.MonkeyPatch, setting: str, is_needed: bool
) -> None:
    table.encrypt(tmp_path / "file", "https://example.org\n")
    (tmp_path / "cluster.yaml").write_text(setting)
    monkeypatch.setenv("SOPS_AGE_KEY_FILE", "/key")
    assert (
        "SOPS_AGE_KEY_FILE" in watch._select_key_variables(ClusterFile.read(tmp_path / "cluster.yaml"))
    ) == is_needed
