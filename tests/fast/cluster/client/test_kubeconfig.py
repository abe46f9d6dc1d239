import base64
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.client import KubeconfigError, kubeconfig, load_kubeconfig
from k8sfromscratch.client.credential_plugin import GROUP
from k8sfromscratch.client.kubeconfig_files import find_kubeconfig
from k8sfromscratch.component_base.tls import pki


def written(tmp_path: Path, **changes: object) -> Path:
    config: dict = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u", "namespace": "n"}}],
        "clusters": [{"name": "k", "cluster": {"server": "https://h:1", "certificate-authority": "ca.crt"}}],
        "users": [{"name": "u", "user": {"token": "t"}}],
        **changes,
    }
    (tmp_path / "ca.crt").write_bytes(b"CA")
    path = tmp_path / "config"
    path.write_text(yaml.safe_dump(config))
    return path


def test_files_and_inline_data(tmp_path: Path) -> None:
    access = load_kubeconfig(written(tmp_path))
    assert (access.server, access.ca_data, access.token, access.namespace) == ("https://h:1", b"CA", "t", "n")
    inline = {
        "name": "k",
        "cluster": {"server": "https://h:1", "certificate-authority-data": base64.b64encode(b"IN").decode()},
    }
    assert load_kubeconfig(written(tmp_path, clusters=[inline])).ca_data == b"IN"


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"current-context": ""}, "no current-context"),
        ({"current-context": "x"}, "context 'x' does not exist"),
        ({"clusters": []}, "cluster 'k' does not exist"),
        ({"clusters": [{"name": "k", "cluster": {}}]}, "has no server"),
        ({"clusters": [{"name": "k", "cluster": {"server": "s", "certificate-authority": "none"}}]}, "cannot be read"),
        (
            {"clusters": [{"name": "k", "cluster": {"server": "s", "certificate-authority-data": "%%%"}}]},
            "is not base64",
        ),
        (
            {"users": [{"name": "u", "user": {"auth-provider": {"name": "gcp"}}}]},
            "'auth-provider', which is not supported: use a certificate, a token, or a credential plugin",
        ),
        ({"users": [{"name": "u", "user": {"exec": {"args": ["a"]}}}]}, "exec has no command"),
        (
            {"users": [{"name": "u", "user": {"exec": {"command": "c", "apiVersion": f"{GROUP}/v1alpha1"}}}]},
            "supported are .*/v1 and .*/v1beta1",
        ),
        (
            {"users": [{"name": "u", "user": {"exec": {"command": "c", "apiVersion": f"{GROUP}/v1"}}}]},
            "exec has no interactiveMode, which v1 requires",
        ),
        ({"users": [{"name": "u", "user": {"token": "t", "as": "someone"}}]}, "'as', which is not supported"),
        (
            {"users": [{"name": "u", "user": {"client-certificate": "c"}}]},
            "only one of client-certificate and client-key",
        ),
        (
            {"clusters": [{"name": "k", "cluster": {"server": "s", "proxy-url": "socks5://p"}}]},
            "only http and https are supported",
        ),
    ],
)
def test_errors_name_the_file(tmp_path: Path, changes: dict, said: str) -> None:
    path = written(tmp_path, **changes)
    with pytest.raises(KubeconfigError, match=said) as caught:
        load_kubeconfig(path)
    assert str(path) in str(caught.value)


def test_null_values_of_kubectl_are_ignored(tmp_path: Path) -> None:
    access = load_kubeconfig(
        written(tmp_path, users=[{"name": "u", "user": {"exec": None, "username": "", "token": "t"}}])
    )
    assert access.token == "t" and access.cert_files is None


def test_a_pod_uses_its_service_account(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT_DIR", tmp_path)
    with pytest.raises(KubeconfigError, match="not in a pod"):
        kubeconfig.in_cluster()
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd00::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    (tmp_path / "token").write_text("t\n")
    (tmp_path / "namespace").write_text("mine")
    access = kubeconfig.in_cluster()
    assert (access.server, access.namespace, access.token_file) == (
        "https://[fd00::1]:443",
        "mine",
        str(tmp_path / "token"),
    )


def test_missing_and_invalid_files(tmp_path: Path) -> None:
    with pytest.raises(KubeconfigError, match="cannot be read"):
        load_kubeconfig(tmp_path / "none")
    (tmp_path / "bad").write_text("{")
    with pytest.raises(KubeconfigError, match="is not YAML"):
        load_kubeconfig(tmp_path / "bad")


def test_the_files_of_the_variable_are_merged(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first file that contains an entry has precedence, and its paths are relative to its folder."""
    (tmp_path / "a").mkdir()
    (tmp_path / "b").mkdir()
    context = {"name": "other", "context": {"cluster": "k", "user": "v"}}
    first = written(tmp_path / "a", **{"current-context": "", "contexts": []})
    second = written(tmp_path / "b", contexts=[context], users=[{"name": "v", "user": {"tokenFile": "token"}}])
    monkeypatch.setenv("KUBECONFIG", f"{first}:{tmp_path}/missing:{second}")
    (tmp_path / "a" / "ca.crt").write_text("first")
    access = load_kubeconfig(find_kubeconfig(), context="other")
    assert (access.ca_data, access.token_file) == (b"first", f"{tmp_path}/b/token")
    with pytest.raises(KubeconfigError, match=f"{second}: context 'c' does not exist"):
        load_kubeconfig(find_kubeconfig())


def test_a_credential_plugin_is_relative_to_a_file_in_the_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = {"apiVersion": "client.authentication.k8s.io/v1", "command": "./login", "interactiveMode": "Never"}
    written(tmp_path, users=[{"name": "u", "user": {"exec": program}}])
    monkeypatch.chdir(tmp_path)
    plugin = load_kubeconfig([Path("config")]).plugin
    assert plugin is not None
    assert plugin.command == f"{tmp_path}/login"


def test_a_transport_follows_the_certificates_of_its_kubeconfig(tmp_path: Path) -> None:
    def write(name: str, server: str = "https://h:1") -> Path:
        pem = pki.certificate_pem(pki.issue(pki.Spec(name, ca=True), pki.make_key(), None, datetime.now(UTC)))
        cluster = {"server": server, "certificate-authority-data": base64.b64encode(pem).decode()}
        (tmp_path / "next").mkdir(exist_ok=True)
        return written(tmp_path / "next", clusters=[{"name": "k", "cluster": cluster}]).replace(tmp_path / "config")

    context = kubeconfig._follow_files(load_kubeconfig(write("old")))
    write("new")
    assert "new" in str(context.load_current().get_ca_certs()[0]["subject"])
    write("foreign", "https://other:1")
    assert "new" in str(context.load_current().get_ca_certs()[0]["subject"])
