"""Mirrors and certificates of registries: the same files for containerd, Docker and our own runtime."""

import ssl
import tomllib
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.native_runtime.images import ImageError
from k8sfromscratch.native_runtime.registry_servers import find_servers
from k8sfromscratch.provisioning.model.registries import check_registries, convert_for_docker, read_registries

MIRROR = """
server = "https://registry-1.docker.io"
[host."https://mirror.example.com:8443"]
  capabilities = ["pull", "resolve"]
  ca = "mirror.crt"
"""


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    spec = pki.Spec("mirror", usages=(), ca=True, validity=timedelta(days=1))
    ca = pki.certificate_pem(pki.issue(spec, pki.make_key(), None, datetime.now(UTC))).decode()
    for name, content in {
        "docker.io/hosts.toml": MIRROR,
        "docker.io/mirror.crt": ca,
        "private:5000/ca.crt": ca,
    }.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(content)
    return tmp_path


def test_the_native_runtime_uses_mirrors_first(directory: Path) -> None:
    mirror, itself = find_servers("docker.io", directory)
    assert (mirror.url, mirror.is_mirror) == ("https://mirror.example.com:8443/v2", True)
    assert mirror.context is not None and mirror.context.verify_mode is ssl.CERT_REQUIRED
    assert (itself.url, itself.is_mirror, itself.context) == ("https://registry-1.docker.io/v2", False, None)
    (private,) = find_servers("private:5000", directory)
    assert private.url == "https://private:5000/v2" and private.context is not None
    assert [server.url for server in find_servers("ghcr.io", directory)] == ["https://ghcr.io/v2"]
    (directory / "_default").mkdir()
    (directory / "_default" / "hosts.toml").write_text('[host."http://cache:5000/v2/all"]\noverride_path = true\n')
    assert [server.url for server in find_servers("ghcr.io", directory)] == [
        "http://cache:5000/v2/all",
        "https://ghcr.io/v2",
    ]


@pytest.mark.parametrize(
    ("host", "name", "content", "servers"),
    [
        (
            "docker.io",
            "docker.io",
            'server = "https://docker.io"\n[host."https://registry-1.docker.io"]\n  capabilities = ["pull", "resolve"]',
            [("https://registry-1.docker.io/v2", False, True), ("https://docker.io/v2", False, True)],
        ),
        (
            "private:5000",
            "private_5000_",
            'server = "https://10.0.0.1:5000/v2"\nskip_verify = true',
            [("https://10.0.0.1:5000/v2", False, False)],
        ),
        ("private:5000", "_default", 'ca = "ca.crt"', [("https://private:5000/v2", False, True)]),
    ],
)
def test_examples_of_containerds_documentation(
    tmp_path: Path, directory: Path, host: str, name: str, content: str, servers: list[tuple[str, bool, bool]]
) -> None:
    settings = tmp_path / "certs.d"
    (settings / name).mkdir(parents=True)
    (settings / name / "hosts.toml").write_text(content)
    (settings / name / "ca.crt").write_text((directory / "private:5000" / "ca.crt").read_text())
    found = find_servers(host, settings)
    assert [
        (server.url, server.is_mirror, server.context is None or server.context.verify_mode is ssl.CERT_REQUIRED)
        for server in found
    ] == servers
    check_registries(str(settings))


def test_docker_gets_the_mirrors_of_docker_hub(directory: Path) -> None:
    found = convert_for_docker(read_registries(str(directory)))
    assert found.mirrors == ("https://mirror.example.com:8443",)
    assert found.files.keys() == {"docker.io/mirror.crt", "mirror.example.com:8443/ca0.crt", "private:5000/ca.crt"}
    (directory / "private:5000" / "hosts.toml").write_text(MIRROR.replace('ca = "mirror.crt"', ""))
    with pytest.raises(ValueError, match=r"only for docker\.io, not for private:5000"):
        convert_for_docker(read_registries(str(directory)))


def test_settings_that_only_containerd_supports_reach_it(directory: Path) -> None:
    content = (
        '[host."https://mirror.example.com"]\ndial_timeout = "1s"\n[host."https://mirror.example.com".header]\nx = "y"'
    )
    (directory / "docker.io" / "hosts.toml").write_text(content)
    files = read_registries(check_registries(str(directory)))
    assert files["docker.io/hosts.toml"] == content
    with pytest.raises(ValueError, match=r"only the URL and the ca of a mirror"):
        convert_for_docker(files)
    with pytest.raises(ImageError, match=r"only containerd supports dial_timeout, header"):
        find_servers("docker.io", directory)


@pytest.mark.parametrize(
    ("name", "content", "message"),
    [
        ("docker.io/hosts.toml", '[host."https://a"]\nca = "no.crt"', "put it next to hosts.toml"),
        ("docker.io/hosts.toml", '[host."https://a"]\nclient = "a"', "client is not supported"),
        ("docker.io/hosts.toml", '[host."ftp://a"]', "is not the URL of a registry"),
        ("docker.io/hosts.toml", "server = ", "Invalid value"),
        ("docker.io/other", "", "expected hosts.toml or a file ending in"),
    ],
)
def test_invalid_settings_are_rejected_before_a_machine_is_changed(
    directory: Path, name: str, content: str, message: str
) -> None:
    (directory / name).write_text(content)
    with pytest.raises(ValueError, match=message):
        check_registries(str(directory))
    if name.endswith("hosts.toml") and "no.crt" not in content:
        with pytest.raises(ImageError, match=message):
            find_servers("docker.io", directory)


def test_a_file_without_mirrors_gets_the_table_that_containerd_requires(tmp_path: Path) -> None:
    file = tmp_path / "example.org" / "hosts.toml"
    file.parent.mkdir()
    file.write_text('server = "http://192.0.2.1:5000"')
    (text,) = read_registries(str(tmp_path)).values()
    assert tomllib.loads(text) == {"server": "http://192.0.2.1:5000", "host": {}}
    assert convert_for_docker({"docker.io/hosts.toml": text}).mirrors == ()
