"""Cluster files as people save them, and the copies that earlier releases have stored."""

import json
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.cluster import own_machines
from k8sfromscratch.provisioning.commands import sources
from k8sfromscratch.provisioning.errors import CommandFailed, SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.loader import load_file, parse_file

OWN = "name: mine\nmasters: [{name: one, address: 192.0.2.11, address_ipv6: '2001:db8::11'}]\n"


@pytest.fixture(autouse=True)
def work_in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def parse(text: str | bytes, **variables: str) -> Any:
    Path("cluster.yaml").write_bytes(text if isinstance(text, bytes) else text.encode())
    return parse_file(load_file(Path("cluster.yaml"), variables))


@pytest.mark.parametrize(
    "text",
    [
        OWN.encode("utf-16"),
        OWN.replace("\n", "\r\n").encode("utf-8-sig"),
        OWN.replace("mine", "mine\t"),
        json.dumps(
            {"name": "mine", "masters": [{"name": "one", "address": "192.0.2.11", "address_ipv6": "2001:db8::11"}]},
            indent="\t",
        ),
        OWN + "workers:\n#  - {name: two}\nmanifests:\naddons:\n# dns: false\nssh:\nnode_labels:\nbackups:\n",
        OWN.replace("{name: one,", "{<<: {name: one},"),
    ],
)
def test_another_form_has_the_same_meaning_also_as_a_copy(text: str | bytes) -> None:
    clean = parse(OWN)
    assert parse(text) == clean
    assert parse_file(ClusterFile.read(ClusterFile.read(Path("cluster.yaml")).save_temporarily())) == clean


def test_texts_stay_texts_also_in_a_copy() -> None:
    labels = {"a": "no", "on": "010", "c": "2026-01-01"}
    assert parse("node_labels: {a: no, on: 010, c: 2026-01-01}\nmonitoring: yes").node_labels == labels
    copy = parse_file(ClusterFile.read(ClusterFile.read(Path("cluster.yaml")).save_temporarily()))
    assert (copy.node_labels, copy.monitoring) == (labels, True)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "is empty"),
        ("# workers: 1\n---\n", "is empty"),
        ("workers: 010", ":1: workers: a leading zero"),
        ("pools: {big: {count: 010}}", "pools.big.count: a leading zero"),
        (OWN + "ssh: {port: 022}", ":3: ssh.port: a leading zero"),
        ("workers: yes", "workers: Input should be a valid integer"),
        ("workers: true", "workers: a number is needed"),
        ("workers:", "it has no value"),
        ("shutdown_grace_s: 1:30", "shutdown_grace_s: Input should be a valid number"),
        ("metrics_address: 10", "an address is needed"),
        ("node_labels: {version: 1.10}", "put it in quotes"),
        ("name:\xa0a\nworkers: 1", "no-break space in line 1"),
        ("addons:\n\tdns: false", ":2: this is not valid YAML.*replace the tabs"),
        (OWN + "directory: $HOME/keys", r"directory: a path cannot contain a variable such as \$HOME"),
        (OWN + "ssh: {key: '${HOME}/id'}", "ssh.key: a path cannot contain a variable"),
        (OWN + "bundle: '%USERPROFILE%/b'", "bundle: a path cannot contain a variable"),
        ("shared_directory: /home/$USER/a", "shared_directory: a path cannot contain a variable"),
        ("manifests: [$PWD/a.yaml]", "a path cannot contain a variable"),
        ("http_proxy: http://me:1%41%@proxy:1", "write each % of the password as %25"),
    ],
)
def test_an_ambiguous_file_is_refused(text: str, message: str) -> None:
    with pytest.raises(SpecError, match=message):
        parse(text)


@pytest.mark.parametrize(
    "variables", [{"LAB_WORKERS": "010"}, {"LAB_POOLS": "{a: {cpus: 010}}"}, {"LAB_ADDONS": "{dns: no, dns: yes}"}]
)
def test_an_ambiguous_variable_is_refused(variables: dict[str, str]) -> None:
    with pytest.raises(SpecError, match=r"(leading zero|already set).*from LAB_"):
        parse("{}", **variables)


def test_the_file_may_end_in_yml() -> None:
    Path("cluster.yml").write_text(OWN)
    assert sources.read(None).values["name"] == "mine"


def test_named_files_may_have_utf_16_and_tabs() -> None:
    text = "apiVersion: kubescheduler.config.k8s.io/v1\t\nkind: KubeSchedulerConfiguration\n"
    Path("scheduler.yaml").write_text(text, encoding="utf-16")
    Path("mirrors/docker.io").mkdir(parents=True)
    Path("mirrors/docker.io/hosts.toml").write_text('[host."https://mirror.example.org"]\n', encoding="utf-8-sig")
    assert parse("scheduler_config: scheduler.yaml\nregistries: mirrors").registries == str(Path("mirrors").absolute())


@pytest.mark.parametrize("password", ["hunter/2", "hunter 2", "hunter#2", "hunter?2", "hunter[2", "hunter2"])
@pytest.mark.parametrize("scheme", ["https://", "socks5://", ""])
@pytest.mark.parametrize(
    "line",
    [
        "https_proxy: '%s/path'",
        "log_endpoint: '%s'",
        "external_etcd: {endpoints: ['%s']}",
        "backups: {destination: '%s'}",
        "backups: {s3: {endpoint: '%s'}}",
        "manifests: [{chart: '%s'}]",
        "image: '%s'",
        "api_address: '%s'",
    ],
)
def test_no_message_repeats_the_password_of_a_url(line: str, scheme: str, password: str) -> None:
    with pytest.raises(SpecError) as raised:
        parse(line % f"{scheme}me:{password}@host:1" + "\nworkers: -1")
    assert "hunter" not in str(raised.value)


@pytest.mark.parametrize(
    ("text", "variables"),
    [
        (OWN + "ssh: {password: hunter2}", {}),
        ("backups: {recipients: AGE-SECRET-KEY-hunter2}", {}),
        ("containerd_config: auth = hunter2", {}),
        ("{}", {"LAB_MANIFESTS": "[{values: {word: hunter2}}]"}),
        ("{}", {"LAB_MANIFESTS": "[{values: {word: hunter2"}),
        ("{}", {"LAB_BACKUPS": "{s3: {key: hunter2}}"}),
    ],
)
def test_no_message_repeats_a_secret(text: str, variables: dict[str, str]) -> None:
    with pytest.raises(SpecError) as raised:
        parse(text, **variables)
    assert "hunter" not in str(raised.value)


def test_a_failed_command_does_not_repeat_the_password_of_a_url() -> None:
    assert str(CommandFailed("GET https://me:hunter2@host/a@b")) == "GET https://(hidden)@host/a@b"


@pytest.mark.parametrize(("given", "escaped"), [("100%up", "100%25up"), ("a^|ü", "a%5E%7C%C3%BC"), ("a%40!", "a%40!")])
def test_go_can_parse_the_password_of_a_proxy(given: str, escaped: str) -> None:
    assert parse(f"http_proxy: http://me:{given}@proxy:1").http_proxy == f"http://me:{escaped}@proxy:1"


@pytest.mark.parametrize(
    "text",
    [
        OWN + "load_balancer_addresses: 192.0.2.0/24",
        OWN + "load_balancer_addresses: 192.0.2.20-192.0.2.30,192.0.2.30/32",
        OWN + "load_balancer_addresses: 10.96.1.0/24",
        OWN + "load_balancer_addresses: 10.243.255.255-10.244.0.0",
        OWN + "load_balancer_addresses: 2001:db8::/120\nip_families: ipv6",
        OWN + "load_balancer_addresses: fd00:10:244::/120\nip_families: ipv4,ipv6",
        OWN + "load_balancer_addresses: 192.0.2.20/32\napi_address: 192.0.2.20",
        OWN + "load_balancer_addresses: 192.0.2.20/32\nssh: {host: 192.0.2.20}",
        OWN + "external_etcd: {endpoints: ['http://10.244.0.1:2379']}",
        "machine_cidr: 192.0.2.0/24\nload_balancer_addresses: 192.0.2.100-192.0.2.101",
        "machine_cidr: 192.0.2.0/24\nload_balancer_addresses: 192.0.2.1-192.0.2.5",
        "machine_cidr: 192.0.2.0/24\nload_balancer_addresses: fd00:192:0:2::101/128\nip_families: ipv6",
        "provider: vagrant\nload_balancer_addresses: 192.168.121.8/29",
    ],
)
def test_addresses_that_collide_are_refused(text: str) -> None:
    with pytest.raises(SpecError, match="overlap"):
        parse(text)


def test_the_address_of_a_dns_name_must_not_collide(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(own_machines, "resolve_machine", lambda _: "192.0.2.11")
    parse(OWN.replace("192.0.2.11", "one.example.org") + "load_balancer_addresses: 192.0.2.0/24")
    with pytest.raises(SpecError, match="overlap"):
        own_machines.load_machines({"KFS_MACHINES": "cluster.yaml"})


def store(text: str) -> StateDirectory:
    """Writes the user's file, and the copy that release 0.37.1 writes for it."""
    Path("state").mkdir()
    for name in ("cluster.yaml", "state/cluster.yaml"):
        Path(name).write_text(text)
    Path("state/cluster.yaml.original").symlink_to(Path("cluster.yaml").absolute())
    return StateDirectory(Path("state").absolute())


@pytest.mark.parametrize(
    ("text", "field", "value"),
    [
        ("", "workers", 2),
        ("workers: 010", "workers", 8),
        ("workers: yes", "workers", 1),
        ("shutdown_grace_s: 1:30", "shutdown_grace_s", 90),
        ("node_labels: {a: 1e3}", "node_labels", {"a": "1e3"}),
        (OWN + "directory: /$HOME/keys", "directory", "/$HOME/keys"),
        (OWN + "load_balancer_addresses: 192.0.2.0/24", "load_balancer_addresses", "192.0.2.0/24"),
    ],
)
def test_an_existing_cluster_keeps_the_meaning_of_its_file(text: str, field: str, value: object) -> None:
    state_directory = store(text)
    file = load_file(Path("cluster.yaml"), {"LAB_PROVIDER": "nspawn"})
    with pytest.raises(SpecError):
        parse_file(file)
    applied = parse_file(sources.build_applied(file, state_directory))
    assert getattr(applied, field) == value
    load_settings(applied.dump_for_hosts())


def test_keys_in_a_folder_with_the_name_of_a_variable_stay_in_use() -> None:
    Path("$HOME/keys").mkdir(parents=True)
    assert parse(OWN + "directory: $HOME/keys").find_directory() == Path("$HOME/keys").absolute()


def test_the_file_of_a_backup_keeps_its_meaning_as_the_users_file() -> None:
    entry = "{chart: 'oci://a/b', version: '1', release: r, values: {at: 22:30, a: n, b: 0o7, c: 1.5, d: -1}}"
    Path("stored.yaml").write_text(f"workers: 010\nnode_labels: {{a: 1e3}}\nmanifests: [{entry}]")
    stored = ClusterFile.read(Path("stored.yaml"), is_copy=True)
    restored = parse(stored.build_original(), LAB_PROVIDER="nspawn")
    assert restored == parse_file(stored)
    assert restored.manifests[0].values == {"at": 1350, "a": "n", "b": "0o7", "c": 1.5, "d": -1}


@pytest.mark.parametrize("password", ["*S3CRET", "!S3CRET", "&S3CRET"])
@pytest.mark.parametrize("start", ["ssh:\n  password: ", "manifests:\n- chart: a\n  values:\n    password: "])
def test_a_password_that_yaml_reads_as_a_name_is_refused_and_not_repeated(start, password):
    with pytest.raises(SpecError, match="in quotes") as raised:
        parse(f"{OWN}{start}{password}\n")
    assert "S3CRET" not in str(raised.value)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("http_proxy=http://proxy.example", ":3: .* a colon and a space"),
        ('http_proxy: "http://proxy.example', ":3: .* has no end"),
        ("load_balancer_addresses: [192.0.2.200/29]", ":3: .*It needs: free addresses"),
    ],
)
def test_a_typing_error_is_reported_at_its_line_with_the_right_form(line, message):
    with pytest.raises(SpecError, match=message):
        parse(f"{OWN}{line}\n\nregistry: true\n")
