"""A cluster file that extends others."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any, get_args

import jsonschema_rs
import pytest
import yaml
from pydantic import AfterValidator, BaseModel

from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.commands.schema import build_schema
from k8sfromscratch.provisioning.errors import InputUnavailable, SpecError
from k8sfromscratch.provisioning.history.input_files import list_input_files
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.composition import path_fields
from k8sfromscratch.provisioning.model.sections.section import check_path, locate_path
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from tests.support.checks.error_codes import naming
from tests.support.provisioner.commands.fixtures import User, user

__all__ = ["user"]

OWN = "masters: [{name: a, address: 192.0.2.1}]\n"


@pytest.fixture(autouse=True)
def _enter(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def write(files: dict[str, str]) -> Path:
    """Returns the last file."""
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    return Path(name)


def parse(files: dict[str, str]) -> Any:
    return loader.parse_file(ClusterFile.read(write(files)))


@pytest.mark.parametrize(
    ("base", "own", "result"),
    [
        ("{a: 1, b: {c: 2, d: 3}}", "b: {c: 4, e: 5}", {"a": 1, "b": {"c": 4, "d": 3, "e": 5}}),
        ("a: [1, 2]", "a: [3]", {"a": [3]}),
        ("a: [1, 2]", "a: []", {"a": []}),
        ("a: {b: 1}", "a: {}", {"a": {"b": 1}}),
        ("a: {b: 1}", "a: false", {"a": False}),
        ("a: true", "a: {b: 1}", {"a": {"b": 1}}),
        ("{a: 1, b: {c: 2, d: 3}}", "a: null\nb: {c: ~}", {"b": {"d": 3}}),
        ("a: 1", "b: [{c: null}]", {"a": 1, "b": [{"c": None}]}),
        ("workers: 1", "pools: {worker: {count: 3}}", {"pools": {"worker": {"count": 3}}}),
        ("pools: {worker: {count: 3, cpus: 4}}", "workers: 1", {"pools": {"worker": {"cpus": 4}}, "workers": 1}),
    ],
)
def test_the_merge_rule(base: str, own: str, result: dict[str, Any]) -> None:
    assert ClusterFile.read(write({"base.yaml": base, "a.yaml": f"extends: base.yaml\n{own}"})).values == result


def test_later_files_win_and_a_shared_base_counts_once() -> None:
    files = {
        "base.yaml": "{a: base, b: base, c: base}",
        "one.yaml": "{extends: base.yaml, a: one, b: one}",
        "two.yaml": "{extends: base.yaml, b: two}",
        "top.yaml": "extends: [one.yaml, two.yaml]",
    }
    assert ClusterFile.read(write(files)).values == {"a": "one", "b": "two", "c": "base"}


@pytest.mark.parametrize(
    ("base", "own", "parts"),
    [
        ("\nworkers: -1", "", ["base.yaml:2: workers", "(got -1)"]),
        ("workers: 1", "workers: x", ["env/a.yaml:2: workers"]),
        ("addons:\n  ingres: false", "addons: {ingress: true}", ["base.yaml:2: addons.ingres", "do you mean"]),
        ("\n\nhooks:\n- deploy: x", "hooks:\n\n- after: node", ["env/a.yaml:4: hooks.0.deploy"]),
        ("\npod_cidr: 10.96.0.0/16", "", ["base.yaml:2:", "pod_cidr"]),
        ("\nmanifests: [gone.yaml]", "", ["base.yaml:2: manifests.0", "does not exist"]),
        ("a: 1\nb: [", "", ["base.yaml:", "not valid YAML"]),
        ("# lost", "", ["env/a.yaml:1: extends", "base.yaml is empty"]),
        ("extends: env/a.yaml", "", ["base.yaml:1: extends", "env/a.yaml extends base.yaml extends env/a.yaml"]),
        ("extends: base.yaml", "", ["cycle"]),
        ("extends:\n- env/../none.yaml", "", ["base.yaml:2: extends: there is no file"]),
        ("extends: env", "", ["there is no file"]),
        ("extends:", "", ["base.yaml:1: extends: the path of a file is needed"]),
        ("extends: https://example.org/a.yaml", "", ["the path of a file is needed"]),
        ("extends: $HOME/a.yaml", "", ["cannot contain a variable"]),
        ("extend: a.yaml", "", ["base.yaml:1", "do you mean extends?"]),
        ("\nname: prod", "", ["env/a.yaml:1: this file needs its own `name`", "base.yaml:2"]),
        (f"{OWN}directory: keys", "name: b", ["its own `directory`"]),
        ("manifests: [base.yaml]", "manifests:\n# - a.yaml", ["env/a.yaml:2: manifests has no value", "`null`"]),
        ("\nhttp_proxy: ENC[AES256_GCM,data:YQ==,iv:YQ==,tag:YQ==,type:str]", "", ["base.yaml:2", "section `sops`"]),
    ],
)
def test_an_error_names_the_file_and_the_line(base: str, own: str, parts: list[str]) -> None:
    with pytest.raises(SpecError, match=naming(*parts)):
        parse({"base.yaml": base, "env/a.yaml": f"extends: ../base.yaml\n{own}"})


SHARED = {
    "shared/web.yaml": "",
    "shared/values.yaml": "",
    "shared/hook.py": "",
    "shared/chart/Chart.yaml": "",
    "shared/url": "https://example.org/hook",
    "shared/overlay/kustomization.yaml": "resources: [../bases]",
    "shared/overlay/unused.yaml": "",
    "shared/bases/kustomization.yaml": "resources: [map.yaml]",
    "shared/bases/map.yaml": "",
    "env/web.yaml": "a file with the same name",
    "shared/base.yaml": """
masters:
- {name: a, address: 192.0.2.1, ssh: {key: id}, fence: {agent: bin/fence, after_off: [[ceph, a/b], [./block]]}}
ssh: {known_hosts: ~/hosts, config: /etc/config}
alerts: {webhook: url, heartbeat: "https://example.org/beat"}
hooks: [{after: node, deploy: hook.py}]
manifests:
- web.yaml
- {chart: chart, release: a, values_files: [values.yaml], values: {path: text}}
- {chart: web, release: b, repository: "https://example.org", version: "1"}
- {kustomization: overlay}
""",
    "env/a.yaml": "extends: ../shared/base.yaml\nbundle: own.tar",
}


def test_paths_stay_relative_to_their_file(tmp_path: Path) -> None:
    spec = parse(SHARED)
    plain, chart, remote, overlay = spec.manifests
    (master,) = spec.masters
    paths = [plain.path, chart.chart, *chart.values_files, overlay.location, spec.hooks[0].deploy, spec.alerts.webhook]
    names = ("web.yaml", "chart", "values.yaml", "overlay", "hook.py", "url", "id")
    assert [Path(path).resolve() for path in (*paths, master.ssh["key"])] == [tmp_path / "shared" / n for n in names]
    assert (remote.chart, chart.values, spec.alerts.heartbeat) == ("web", {"path": "text"}, "https://example.org/beat")
    assert spec.ssh == {"known_hosts": str(Path.home() / "hosts"), "config": "/etc/config"}
    assert spec.bundle == str(tmp_path / "env/own.tar")
    assert (master.fence.agent, master.fence.after_off) == (
        "../shared/bin/fence",
        [["ceph", "a/b"], ["../shared/./block"]],
    )


def test_all_input_files_are_listed(tmp_path: Path) -> None:
    unused = {"shared/overlay/unused.yaml", "env/web.yaml"}
    assert list_input_files(ClusterFile.read(write(SHARED))) == sorted(
        tmp_path / name for name in SHARED.keys() - unused
    )


def list_path_fields(annotation: Any, keys: tuple[str, ...]) -> Iterator[str]:
    """Yields the keys of the fields with the types `LocalPath` and `OptionalPath`, without those of lists and maps."""
    if isinstance(annotation, AfterValidator) and annotation.func in (check_path, locate_path):
        yield ".".join(keys)
    elif isinstance(annotation, type) and issubclass(annotation, BaseModel):
        for name, field in annotation.model_fields.items():
            for part in (field.annotation, *field.metadata):
                yield from list_path_fields(part, (*keys, name))
    for part in get_args(annotation):
        yield from list_path_fields(part, keys)


def test_the_table_has_each_field_with_the_type_of_a_path() -> None:
    fields = {*list_path_fields(OwnMachines, ()), *list_path_fields(ClusterSpec, ())}
    assert "backups.s3.ca_file" in fields
    assert fields - {pattern.replace(".*", "") for pattern in (*path_fields.INPUTS, *path_fields.OTHERS)} == set()


def test_a_copy_is_the_same_in_each_checkout_and_needs_no_base(tmp_path: Path) -> None:
    file = ClusterFile.read(write(SHARED).absolute())
    for folder in ("shared", "env"):
        shutil.copytree(folder, tmp_path / "other" / folder)
    assert ClusterFile.read(Path("other/env/a.yaml")).build_copy() == file.build_copy()
    file.save(applied := tmp_path / "state" / "cluster.yaml")
    Path("shared/base.yaml").unlink()
    copy = ClusterFile.read(applied)
    assert loader.parse_file(copy) == loader.parse_file(file)
    Path("env/restored.yaml").write_text(copy.build_original())
    assert ClusterFile.read(Path("env/restored.yaml")).values == file.values

    assert loader.read_last_applied(copy).values == file.values, "`destroy --name` must work"
    with pytest.raises(InputUnavailable, match="there is no file"):
        loader.read_last_applied(copy, needs_inputs=True)
    other = ClusterFile.read(Path("other/env/a.yaml"))
    assert loader.find_other_file(other, StateDirectory(applied.parent)) == file.path


def test_show_prints_the_result_without_secrets(user: User) -> None:
    base = """\
provider: nspawn
http_proxy: http://me:secret-1@proxy:3128
alerts: {webhook: "https://example.org/secret-2"}
manifests:
- {chart: "oci://example.org/a", version: "1", release: a, values: {pin: secret-3}}
- https://example.org/a.yaml?key=secret-4
containerd_config: |
  [a]
  password = "secret-5"
"""
    write({"base.yaml": base, "cluster.yaml": "extends: base.yaml\nname: a\nnode_labels: {a: 'no', b: '010'}"})
    user.environment["LAB_WORKERS"] = "4"
    text = user.kfs("show").stdout
    commented = user.kfs("show", "--origins").stdout
    found = json.loads(user.kfs("show", "--origins", "--json").stdout)
    assert yaml.safe_load(text) == yaml.safe_load(commented) == found["values"] and "secret" not in text
    assert found["values"]["node_labels"] == {"a": "no", "b": "010"}
    origins = {
        "provider": "base.yaml:1",
        "manifests.1": "base.yaml:6",
        "name": "cluster.yaml:2",
        "workers": "LAB_WORKERS",
    }
    assert origins.items() <= found["origins"].items()
    assert ["name:", "a", "#", "cluster.yaml:2"] in [line.split() for line in commented.splitlines()]
    write({"base.yaml": "\nruntime: runc"})
    assert "base.yaml:2: runtime" in user.kfs("show", status=2).stderr


@pytest.mark.parametrize(
    ("text", "is_valid"),
    [
        ("{extends: a.yaml, provider: ssh, monitoring: null}", True),
        ("{terraform: {directory: infra}, ssh: {user: admin}}", True),
        ("{workers: 'ENC[…]', sops: {}}", True),
        ("{extends: a.yaml, wokers: 1}", False),
        ("{extends: 1}", False),
    ],
)
def test_the_schema_accepts_incomplete_files(text: str, is_valid: bool) -> None:
    assert jsonschema_rs.validator_for(build_schema()).is_valid(yaml.safe_load(text)) == is_valid
