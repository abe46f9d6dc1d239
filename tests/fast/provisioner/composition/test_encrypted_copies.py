"""No copy and no message of an encrypted cluster file has its secrets.

A table replaces the program here. tests/search/provisioner/environments runs the real sops.
"""

import base64
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning import decrypted, sops
from k8sfromscratch.provisioning.commands import sources
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.pool_sizes import keep_sizes, set_size
from k8sfromscratch.roles.addons import addons
from k8sfromscratch.roles.log_collector import CREDENTIALS, log_collector
from tests.support.deploys.run import build_hosts, cluster_data, run_role
from tests.support.plain_secrets import find_plain_secrets

SECRET = "T0KEN-51c9e7"
URL = f"https://example.org/{SECRET}"
TOKEN = "ENC[AES256_GCM,data:YQ==,iv:YQ==,tag:YQ==,type:str]"
VERSION_1 = f"""\
name: old
alerts:
  webhook: {TOKEN}
encrypted_files:
  version: 1
  texts:
  - "alerts:\\n  webhook: {TOKEN}\\nsops: {{}}\\n"
"""


class Table:
    plain = URL

    def decrypt(self, text: str, kind: str) -> bytes:
        return text.partition("sops:")[0].replace(TOKEN, self.plain).encode()


@pytest.fixture(autouse=True)
def table(monkeypatch: pytest.MonkeyPatch) -> Iterator[Table]:
    table = Table()
    monkeypatch.setattr(sops, "_run", table.decrypt)
    yield table
    decrypted.forget()


def read(folder: Path, text: str = f"alerts:\n  webhook: {TOKEN}\n") -> ClusterFile:
    (folder / "secrets.yaml").write_text(f"{text}sops: {{}}\n")
    (folder / "cluster.yaml").write_text("{extends: secrets.yaml, name: a, provider: nspawn}")
    return ClusterFile.read(folder / "cluster.yaml")


def test_copies_keep_the_secrets_encrypted(tmp_path: Path) -> None:
    state_directory = StateDirectory(tmp_path / "state")
    file = loader.override(read(tmp_path), {"workers": 3}, "LAB_WORKERS")
    file.save(state_directory.applied_file)
    copy = ClusterFile.read(state_directory.applied_file)
    applied = sources.build_applied(file, state_directory)
    (tmp_path / "restored.yaml").write_text(copy.build_original())
    restored = ClusterFile.read(tmp_path / "restored.yaml")
    assert [loader.parse_file(found).alerts.webhook for found in (copy, applied, restored)] == 3 * [URL]
    texts = {"temporary": applied.text, "shown": str(file.build_public_values()), "repr": repr(file)}
    assert find_plain_secrets([SECRET], [tmp_path], texts) == []
    assert copy.saved_overrides == {"workers": 3}


def test_apply_can_replace_a_copy_whose_key_is_lost(tmp_path: Path, table: Table, monkeypatch) -> None:
    state_directory = StateDirectory(tmp_path / "state")
    table.plain = "nspawn"
    file = read(tmp_path, f"provider: {TOKEN}\nnode_labels:\n  a: {TOKEN}\npools: {{big: {{count: 1, max: 5}}}}\n")
    file.save(state_directory.applied_file, set_size(file.values, "big", 4))

    def refuse(text: str, kind: str) -> bytes:
        raise ValueError("sops has no key")

    monkeypatch.setattr(sops, "_run", refuse)
    sources.check_provider(file, state_directory)
    assert keep_sizes(file, state_directory).values["pools"]["big"]["count"] == 4
    with pytest.raises(SpecError, match=r"(?s)sops has no key.*`kfs cluster apply` replaces"):
        loader.parse_file(sources.build_applied(file, state_directory))


def test_a_copy_of_the_first_format_opens(tmp_path: Path) -> None:
    (file := tmp_path / "cluster.yaml").write_text(VERSION_1)
    assert ClusterFile.read(file, is_copy=True).values == {"name": "old", "alerts": {"webhook": URL}}
    file.write_text(VERSION_1.replace("version: 1", "version: 2"))
    with pytest.raises(SpecError, match="from a newer release"):
        ClusterFile.read(file, is_copy=True)


@pytest.mark.parametrize("field", ["workers", "api_address", "runtime", "kubelet_flags", "node_taints", "pod_cidr"])
def test_an_error_has_the_line_but_not_the_value(tmp_path: Path, table: Table, field: str) -> None:
    table.plain = f"{SECRET}_!"
    with pytest.raises(SpecError, match=f"secrets.yaml:2: {field}") as caught:
        loader.parse_file(read(tmp_path, f"\n{field}: {TOKEN}\n"))
    assert SECRET not in str(caught.value)


def test_a_password_that_would_become_an_argument_is_refused(tmp_path: Path, table: Table) -> None:
    table.plain = f"https://me:{SECRET}@example.org"
    with pytest.raises(SpecError, match=r"secrets.yaml:2: repository: the password in this URL"):
        read(tmp_path, f"manifests:\n- repository: {TOKEN}\n")


def test_errors_hide_what_was_decrypted() -> None:
    decrypted.remember(SECRET.encode(), b"shop")
    message = f"{SECRET}, {base64.b64encode(SECRET.encode()).decode()}, shop, workshop"
    assert str(ProvisioningError(message)) == "(hidden), (hidden), (hidden), workshop"


def test_encrypted_receivers_stay_off_the_masters_disk(tmp_path: Path) -> None:
    def find() -> list[str]:
        (master,) = build_hosts(cluster_data(tmp_path, alerts={"webhook": URL}), workers=0)
        run_role(addons, master)
        return find_plain_secrets([SECRET], outputs=master.files)

    assert find(), "a rollback restores plain receivers"
    decrypted.remember(URL.encode())
    assert find() == []


def test_the_password_of_the_log_store_is_not_in_the_unit(tmp_path: Path) -> None:
    (master,) = build_hosts(cluster_data(tmp_path, log_endpoint=f"http://me:{SECRET}@loki/push"), workers=0)
    run_role(log_collector, master)
    assert find_plain_secrets([SECRET], outputs=master.files) == [f"{CREDENTIALS}: {SECRET}"]
