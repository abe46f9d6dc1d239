"""Files that the real sops has encrypted have the same result as plain ones, with the real kubectl and helm."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from k8sfromscratch.components.backup.stores import parse_credentials
from k8sfromscratch.provisioning import sops as decryption
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests import downloads
from k8sfromscratch.provisioning.manifests.objects import read_source
from k8sfromscratch.provisioning.manifests.releases import render_without_cluster
from k8sfromscratch.provisioning.manifests.steps import list_contents
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.sections.manifests import Source
from k8sfromscratch.provisioning.model.sections.storage import open_credentials
from k8sfromscratch.provisioning.providers import loader
from tests.support.checks.error_codes import naming
from tests.support.plain_secrets import find_plain_secrets, record_programs
from tests.support.programs import clients
from tests.support.programs.sops import Sops, sops

__all__ = ["sops"]

SECRET = "hunter2-51c9e7"
ONLY_DATA = "--encrypted-regex=^(data|stringData)$"
MAP = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}}"
MANIFEST = f"apiVersion: v1\nkind: Secret\nmetadata: {{name: db}}\nstringData: {{password: {SECRET}}}\n"
CLUSTER = f"""\
# a comment
name: shop
workers: 1
monitoring: true
manifests:
# sops turns this comment into an item
- chart: oci://example.org/a
  version: "1.10"
  release: a
  values: {{password: {SECRET}, pin: 51929374, empty: "", none: null, list: [1.5, "yes", "é\\n😀"]}}
"""
Files = dict[str, str | bytes]


@pytest.fixture(autouse=True)
def traces(sops: Sops, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Afterwards, no argument and no temporary file may have had the secret."""
    clients.ensure("kubectl")
    clients.ensure("helm")
    for name, value in record_programs(tmp_path / "traces", os.environ["PATH"], "kubectl", "helm", "sops").items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr("tempfile.tempdir", os.environ["TMPDIR"])
    monkeypatch.chdir(tmp_path)
    yield
    assert find_plain_secrets([SECRET], [tmp_path], skipped=[tmp_path / "plain"]) == []


@pytest.fixture
def write(sops: Sops) -> Callable[..., None]:
    """Writes the files to `plain` and to `encrypted`."""

    def write(public: Files, secret: Files, *flags: str) -> None:
        for folder, files in (("plain", public | secret), ("encrypted", public)):
            for name, text in files.items():
                Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
                Path(folder, name).write_bytes(text.encode() if isinstance(text, str) else text)
        for name, text in secret.items():
            sops.encrypt(Path("encrypted", name), *flags, text=text)

    return write


@pytest.mark.parametrize("flags", [(), ("--encrypted-regex=^values$",), ("--output-type=json",)])
def test_a_cluster_file(write, flags: tuple[str, ...]) -> None:
    write({}, {"cluster.yaml": CLUSTER}, *flags)
    file = ClusterFile.read(Path("encrypted/cluster.yaml"))
    assert loader.parse_file(file) == loader.parse_file(ClusterFile.read(Path("plain/cluster.yaml")))
    file.save(Path("state/cluster.yaml"))
    copy = ClusterFile.read(Path("state/cluster.yaml"))
    assert copy.values == file.values and "51929374" not in copy.text
    assert copy.build_original() == file.text, "a restore writes a file that sops can edit"


def test_an_error_has_the_line_in_the_encrypted_file(write) -> None:
    write({}, {"cluster.yaml": f"{CLUSTER}  timeout_s: {SECRET}\n"})
    lines = Path("encrypted/cluster.yaml").read_text().splitlines()
    line = next(number for number, text in enumerate(lines, 1) if "timeout_s" in text)
    with pytest.raises(ProvisioningError, match=naming(f"cluster.yaml:{line}: manifests.0.timeout_s", "is encrypted")):
        loader.parse_file(ClusterFile.read(Path("encrypted/cluster.yaml")))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_from_windows(write, encoding: str) -> None:
    write({}, {"cluster.yaml": CLUSTER, "db.yaml": MANIFEST})
    for file in Path("encrypted").iterdir():
        file.write_text(file.read_text(), encoding, newline="\r\n")
    assert (
        ClusterFile.read(Path("encrypted/cluster.yaml")).values == ClusterFile.read(Path("plain/cluster.yaml")).values
    )
    assert read_source(Source(path="encrypted/db.yaml")) == read_source(Source(path="plain/db.yaml"))


def test_a_missing_key_a_missing_program_and_a_change_by_hand_are_named(write, monkeypatch) -> None:
    write({}, {"a.yaml": CLUSTER}, "--encrypted-regex=^values$")
    file = Path("encrypted/a.yaml")
    for variable, advice in {"SOPS_AGE_KEY_FILE": "provide one of its keys", "PATH": "sops is not on PATH"}.items():
        with monkeypatch.context() as patch:
            patch.setenv(variable, "/nonexistent")
            with pytest.raises(ProvisioningError, match=naming(Code.DECRYPTION_FAILED, "a.yaml", advice)):
                ClusterFile.read(file)
    file.write_text(file.read_text().replace("workers: 1", "workers: 0"))
    with pytest.raises(ProvisioningError, match=naming(Code.DECRYPTION_FAILED, "change it only with sops")):
        ClusterFile.read(file)


@pytest.mark.parametrize("flags", [(), (ONLY_DATA,)])
def test_a_folder_of_manifests(write, flags: tuple[str, ...]) -> None:
    as_json = (
        f'{{"apiVersion": "v1", "kind": "Secret", "metadata": {{"name": "j"}}, "stringData": {{"a": "{SECRET}"}}}}'
    )
    public = {"a,1.yaml": MAP % "a", "b/z.yml": MAP % "z", "b-c.yaml": MAP % "c", "notes.txt": "no manifest"}
    write(public, {"b/db.yaml": f"{MANIFEST}---\n{MANIFEST.replace('db', 'second')}", "j.json": as_json}, *flags)
    Path("encrypted/.sops.yaml").write_text("creation_rules: []")
    assert read_source(Source(path="encrypted")) == read_source(Source(path="plain"))


def test_a_kustomization_with_bases_links_patches_and_generators(write) -> None:
    generator = "secretGenerator: [{name: env, envs: [db.env], files: [key=key.bin, a.ini]}]"
    public = {
        "base/kustomization.yaml": "resources: [db.yaml, map.yaml]",
        "base/map.yaml": MAP % "a",
        "one/kustomization.yaml": "{namePrefix: one-, resources: [../base], patches: [{path: patch.yaml}]}",
        "top/kustomization.yaml": f"resources: [../one, ../two]\nnamespace: shop\n{generator}",
    }
    secret = {
        "base/db.yaml": MANIFEST,
        "one/patch.yaml": MANIFEST.replace("password", "patched"),
        "two/kustomization.yaml": f"resources: [links/base]\nsecretGenerator: [{{name: b, literals: [a={SECRET}]}}]",
        "top/db.env": f"PASSWORD={SECRET}\n",
        "top/a.ini": f"[db]\npassword = {SECRET}\n",
        "top/key.bin": SECRET.encode() + b"\r\n\xff\x00" * 30_000,  # more than a pipe holds
    }
    write(public, secret)
    for folder in ("plain", "encrypted"):
        Path(folder, "two/links").mkdir()
        Path(folder, "two/links/base").symlink_to("../../base")
    objects = read_source(Source(path="encrypted/top"))
    assert objects == read_source(Source(path="plain/top")) and len(objects) == 6


def test_a_bundle_gets_no_plain_text(write) -> None:
    write({"kustomization.yaml": "resources: [db.yaml, 'https://example.org/a.yaml']"}, {"db.yaml": MANIFEST})
    with pytest.raises(ProvisioningError, match=naming("the bundle would contain the plain text", "db.yaml")):
        downloads.download(Source(path="encrypted"), Path("download"))


CHART = {
    "chart/Chart.yaml": "{apiVersion: v2, name: a, version: 1.0.0}",
    "chart/values.yaml": "{default: 1, removed: 2}",
    "chart/templates/a.yaml": MANIFEST.replace(SECRET, "{{ toJson .Values | quote }}"),
}


def test_the_values_of_a_chart_merge_as_in_helm(write) -> None:
    public = {"1.yaml": "{a: {b: 1, c: 1}, d: {e: 1}, f: [1], g: yes}", "3.yaml": "{a: {c: 3}, d: {h: 3}, i: 010}"}
    write(CHART | public, {"2.yaml": f"a: {{b: {SECRET}, c: 2}}\nd: 2\nf: [2]\nremoved: null\nbig: 12345678901"})

    def render(folder: str) -> object:
        files = [f"{folder}/{number}.yaml" for number in (1, 2, 3)]
        source = Source(chart=f"{folder}/chart", release="a", values_files=files, values={"a": {"j": 4}})
        list_contents(None, [source])
        return render_without_cluster(source)

    assert SECRET in str(rendered := render("encrypted")) and rendered == render("plain")


@pytest.mark.parametrize("as_kustomization", [False, True])
@pytest.mark.parametrize(
    "text",
    [MANIFEST.replace("kind: Secret\n", ""), MANIFEST.replace("{name: db}", f"[{SECRET}]")],
    ids=["kind", "type"],
)
def test_an_error_about_a_manifest_has_no_secret(write, text: str, as_kustomization: bool) -> None:
    write({"kustomization.yaml": "resources: [db.yaml]"} if as_kustomization else {}, {"db.yaml": text})
    with pytest.raises(ProvisioningError, match=r"db\.yaml") as caught:
        read_source(Source(path="encrypted"))
    assert SECRET[:7] not in str(caught.value)


def test_no_encrypted_value_reaches_the_cluster_as_it_is(write) -> None:
    write(CHART, {"db.yaml": MANIFEST, "chart/values.yaml": f"a: {SECRET}"}, "--encrypted-regex=^(stringData|a)$")
    with pytest.raises(ProvisioningError, match=r"values\.yaml is encrypted, but helm reads it itself"):
        list_contents(None, [Source(chart="encrypted/chart", release="a")])
    file = Path("encrypted/db.yaml")
    file.write_text(file.read_text().partition("sops:")[0])
    with pytest.raises(ProvisioningError, match=r"Secret/db: stringData\.password is still encrypted"):
        read_source(Source(path=str(file)))
    with pytest.raises(ProvisioningError, match="lacks the section `sops`"):
        list_contents(None, [Source(chart="plain/chart", release="a", values_files=[str(file)])])


def test_an_operators_object_stays_encrypted(write) -> None:
    text = MANIFEST.replace("v1\nkind: Secret", "isindir.github.com/v1alpha3\nkind: SopsSecret")
    write({}, {"a.yaml": text}, ONLY_DATA)
    (found,) = read_source(Source(path="encrypted"))
    assert decryption.is_token(found["stringData"]["password"]) and "sops" in found


@pytest.mark.parametrize("name", ["bucket", "bucket.env", "bucket.ini"])
def test_the_credentials_of_a_bucket(sops: Sops, name: str) -> None:
    section = "[default]\n" if name.endswith(".ini") else ""
    sops.encrypt(Path(name), text=f"{section}aws_access_key_id=cluster\naws_secret_access_key={SECRET}\n")
    assert parse_credentials(open_credentials(name), name) == {"access_key_id": "cluster", "secret_access_key": SECRET}
    assert SECRET not in str(ProvisioningError(SECRET))
