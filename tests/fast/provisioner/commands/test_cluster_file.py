"""The cluster file: errors name their line, paths are relative to it, and the schema agrees with the validation."""

import json
from pathlib import Path
from typing import Any

import jsonschema_rs
import pytest
import yaml

from k8sfromscratch.provisioning.cluster.own_machines import load_machines, parse_machines
from k8sfromscratch.provisioning.commands.schema import build_schema
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.cluster_file import LAB_FILE, ClusterFile
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.loader import find_state_directory, load_file, load_spec, parse_file
from k8sfromscratch.provisioning.providers.traits import PROVIDERS

OWN = "name: mine\nmasters:\n  - name: first\n    address: 192.0.2.1\n"
SCHEDULER = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"


def parse(path: Path, text: str | bytes) -> Any:
    path.write_bytes(text if isinstance(text, bytes) else text.encode())
    return parse_file(load_file(path, {}))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("name: a\n\nworkers: -1\n", ":3: workers: Input should be greater than or equal to 0 (got -1)"),
        ("name: a\npools:\n  worker: {count: 010}\n", ":3: workers: "),
        ("provider: SSH\nmasters: [10.0.0.1]\n", ":1: provider: 'SSH' is none of"),
        (
            "masters: [{name: a, address: 10.0.0.1}]\nssh: {password:hunter2}\n",
            ":2: ssh.password:(hidden): Extra inputs",
        ),
        ("name: a\nwrokers: 1\n", ":2: wrokers: Extra inputs are not permitted: do you mean workers?"),
        (
            "name: a\naddons: {ingres: false}\n",
            ":2: addons.ingres: Extra inputs are not permitted: do you mean ingress?",
        ),
        ("pools: {big: {cont: 1}}\n", ":1: pools.big.cont: Extra inputs are not permitted: do you mean count?"),
        ("name: a\nssh: {}\n", ":2: ssh: Extra inputs are not permitted: this provider has no such field"),
        ("name: a\npod_cidr: 10.96.0.0/12\n", ":2: pod_cidr 10.96.0.0/12 and service_cidr 10.96.0.0/16 overlap"),
        ("workers: 1\nname: a\nworkers: 2\n", ":3: workers is already set in line 1"),
        ("workers: 1\ncluster: b\n", ":2: cluster: Extra inputs are not permitted: do you mean name?"),
        (OWN + "patience: 3\n", ":5: patience: Extra inputs are not permitted: do you mean timeout_factor?"),
        ("name: a\n\tworkers: 1\n", ":2: this is not valid YAML"),
        ("name: a\n---\nname: b\n", ":2: this is not valid YAML"),
        ("name: !!int a\n", ":1: this is not valid YAML"),
        (b"name: \xff\n", ":1: the file is neither UTF-8 nor UTF-16"),
        ("name: a\n1: 2\n", ":2: 1: Keys should be strings"),
        (OWN + "workers:\n  - name: W\n    address: 192.0.2.2\n", ":6: workers.0.name: String should match"),
        (OWN + "workers:\n  - name: w\n", ":6: workers.0.address: Field required"),
        (OWN + "workers:\n  - {name: first, address: 192.0.2.2}\n", ":6: name first is used twice"),
        (OWN + "ssh: {port: none}\n", ":5: ssh.port: "),
        (OWN + "directory: ~no-such-user/keys\n", ":5: directory: ~no-such-user/keys names the home directory"),
        (OWN + "timeout_factor: .inf\n", ":5: timeout_factor: Input should be a finite number"),
        ("provider: ssh\nmasters: 3\n", ":2: masters: Input should be a valid list (got 3)"),
    ],
)
def test_errors_name_the_line(tmp_path: Path, text: str | bytes, message: str) -> None:
    with pytest.raises(SpecError) as raised:
        parse(tmp_path / "cluster.yaml", text)
    assert str(raised.value).startswith(f"{tmp_path / 'cluster.yaml'}{message}")


def test_an_error_does_not_repeat_the_password_of_a_url(tmp_path: Path) -> None:
    with pytest.raises(SpecError, match=r"\(got 'socks5://\(hidden\)@proxy:1080'\)"):
        parse(tmp_path / "cluster.yaml", OWN + "http_proxy: socks5://me:hunter2@proxy:1080\n")


def test_paths_are_relative_to_the_file_also_in_its_copy(tmp_path: Path) -> None:
    (tmp_path / "scheduler.yaml").write_text(SCHEDULER)
    text = OWN + "scheduler_config: scheduler.yaml\nssh: {key: keys/id}\ndirectory: state\n"
    own = parse(tmp_path / "cluster.yaml", text)
    found = own.scheduler_config, own.ssh_of(own.masters[0]).key, own.find_directory()
    assert found == (str(tmp_path / "scheduler.yaml"), str(tmp_path / "keys/id"), tmp_path / "state")
    ClusterFile.read(tmp_path / "cluster.yaml").save(tmp_path / "elsewhere" / "copy.yaml")
    assert parse_machines(ClusterFile.read(tmp_path / "elsewhere" / "copy.yaml")) == own


def test_the_working_directory_does_not_change_a_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for folder in ("lists", "keys"):
        Path(folder).mkdir()
    Path("lists/machines.yaml").write_text(OWN + "directory: keys\n")
    assert load_machines({"KFS_MACHINES": "lists/machines.yaml"}).find_directory() == tmp_path / "lists/keys"


@pytest.mark.parametrize("field", ["cluster", "nmae"])
def test_a_misspelled_name_does_not_select_the_default_cluster(tmp_path: Path, field: str) -> None:
    """`destroy` accepts a file with other errors."""
    (tmp_path / "cluster.yaml").write_text(f"workers: 1\n{field}: staging\n")
    with pytest.raises(SpecError, match=f":2: {field}: .* do you mean name"):
        find_state_directory(load_file(tmp_path / "cluster.yaml", {}), {})


@pytest.mark.parametrize("provider", PROVIDERS)
def test_a_file_and_the_variables_give_the_same_lab(tmp_path: Path, provider: str) -> None:
    fields = {"name": "same", "provider": provider, "masters": 3, "workers": 1, "history_minutes": 9}
    variables = {f"LAB_{name.upper()}": str(value) for name, value in fields.items()}
    assert (
        parse(tmp_path / "cluster.yaml", yaml.safe_dump(fields)).model_dump()
        == load_spec(LAB_FILE, variables).model_dump()
    )


def test_the_published_schema_is_current() -> None:
    published = json.loads((ROOT / "docs" / "reference" / "cluster.schema.json").read_text())
    assert published == build_schema(), "run: kfs cluster schema >docs/reference/cluster.schema.json"


@pytest.mark.parametrize(
    ("text", "is_valid"),
    [
        (LAB_FILE.read_text(), True),
        ((ROOT / "inventories" / "example_ssh.yaml").read_text(), True),
        *((f"provider: {provider}", True) for provider in PROVIDERS),
        (OWN + "provider: ssh\nssh: {user: admin, port: 2222}", True),
        (OWN + "ssh: {username: admin}", False),
        (OWN + "memory_mb: 1024", False),
        (OWN + "provider: nspawn", False),
        ("provider: ssh", False),
        ("provider: xen", False),
        ("workers: 91", False),
        ("runtime: runc", False),
    ],
)
def test_the_schema_and_the_validation_agree(tmp_path: Path, text: str, is_valid: bool) -> None:
    assert jsonschema_rs.validator_for(build_schema()).is_valid(yaml.safe_load(text)) == is_valid
    if is_valid:
        parse(tmp_path / "cluster.yaml", text)
    else:
        with pytest.raises(SpecError):
            parse(tmp_path / "cluster.yaml", text)
