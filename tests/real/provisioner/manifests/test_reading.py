"""The objects that the real kubectl and helm read from the entries of `manifests`. No test needs a cluster."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from textwrap import indent

import pytest

from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests.objects import parse_objects, read_source
from k8sfromscratch.provisioning.manifests.releases import render_without_cluster
from k8sfromscratch.provisioning.model.sections.manifests import Source
from k8sfromscratch.provisioning.providers.loader import load_spec

MAP = "{apiVersion: v1, kind: ConfigMap, metadata: {name: web, %s}}"
ALONE, IN_LIST = "---\n%s\n", "apiVersion: v1\nkind: List\nitems: [%s]\n"


@pytest.fixture
def write(needs: Callable[..., None], tmp_path: Path) -> Callable[[str, str], str]:
    needs("kubectl")

    def write(name: str, text: str) -> str:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        return str(tmp_path / name)

    return write


@pytest.mark.parametrize("form", [ALONE, IN_LIST])
def test_a_key_without_a_value_leaves_the_others(write, form: str) -> None:
    path = write("a.yaml", form % (MAP % "labels: {a: b, c: }, annotations: {d: e, f: null}"))
    (found,) = read_source(Source(path=path))
    assert found["metadata"]["labels"] == {"a": "b", "c": ""}
    assert found["metadata"]["annotations"] == {"d": "e", "f": ""}


@pytest.mark.parametrize("form", [ALONE, IN_LIST])
@pytest.mark.parametrize("field", ["annotations: {a: b, c: false}", "labels: {a: b, c: 1}"])
def test_metadata_that_is_no_text_is_refused(write, form: str, field: str) -> None:
    with pytest.raises(ProvisioningError, match=f"metadata.{field.partition(':')[0]}"):
        read_source(Source(path=write("a.yaml", form % (MAP % field))))


def test_texts_do_not_depend_on_the_locale(write) -> None:
    path = write("a.yaml", ALONE % (MAP % 'annotations: {a: "\\xe9"}'))
    code = (
        "from k8sfromscratch.provisioning.manifests.objects import Source, read_source;"
        f"print(ascii(read_source(Source(path={path!r}))))"
    )
    variables = os.environ | {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    assert b"'\\xe9'" in subprocess.check_output([sys.executable, "-c", code], env=variables)


def test_only_a_chart_may_have_no_objects(write) -> None:
    assert parse_objects("# nothing\n", "default") == []
    with pytest.raises(ProvisioningError, match="it has no objects"):
        read_source(Source(path=write("a.yaml", "# nothing\n")))


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("kustomization.yaml", "resources: [map.yaml]", "web/kustomization.yaml is a kustomization: list"),
        ("Kustomization", "resources: [map.yaml]", "web/Kustomization is a kustomization: list"),
        ("two.yaml", (2 * (ALONE % (MAP % ""))).replace("\n", "\r"), "web/two.yaml ends lines with CR alone"),
        ("Chart.yaml", "{apiVersion: v2, name: web}", "web/Chart.yaml belongs to a Helm chart: list"),
    ],
)
def test_another_format_below_a_folder_is_named(write, tmp_path: Path, name: str, text: str, message: str) -> None:
    write("web/map.yaml", ALONE % (MAP % ""))
    write(f"web/{name}", text)
    with pytest.raises(ProvisioningError, match=message):
        read_source(Source(path=str(tmp_path)))


def test_a_kustomization_of_flux_is_a_manifest(write, tmp_path: Path) -> None:
    write(
        "a/kustomization.yaml", "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: {name: a}"
    )
    assert [found["kind"] for found in read_source(Source(path=str(tmp_path)))] == ["Kustomization"]


def test_a_chart_in_a_kustomization_gets_advice(write, tmp_path: Path) -> None:
    write("kustomization.yaml", "helmCharts: [{name: c, releaseName: r}]")
    with pytest.raises(ProvisioningError, match="move each chart to its own entry"):
        read_source(Source(path=str(tmp_path)))


VALUES = r"""
times: [22:30, 2222:22, 2024-01-01, 2024-01-01T10:00:00Z, 1:2:3:4:5:6:7:8]
numbers: [0o644, 0644, 089, 0x1F, 0b11, 1_000, 1e3, 1.10, .5, +1, 12345678901234567890, 1e-7]
words: [n, y, "y", yes, 'no', Off, ~, null, "null", !!str yes, !!float 1, =, "", "<<", "1e3"]
tcp: {2222: git/ssh:22, on: 1, 1.5: a, empty: }
texts: ["Up 🚀", "a\u0085b\u2028c\x7f", " a\t", ü, "a\n\n"]
kept: |+
  a
   b

folded: >-
  a
  b
base: &base {a: 1, b: no}
merged: {b: 2, <<: *base}
unset:
"""


def test_inline_values_equal_those_of_a_file(write, needs: Callable[..., None]) -> None:
    needs("helm")
    write("chart/Chart.yaml", "{apiVersion: v2, name: c, version: 1.0.0}")
    write("chart/templates/c.yaml", "---\n" + MAP % "annotations: {all: {{ toJson .Values | b64enc }} }")
    write("values.yaml", VALUES)
    entry = "- chart: chart\n  release: r\n"
    inline = f"{entry}  values:{indent(VALUES, '    ')}"
    files = (f"manifests:\n{entry}  values_files: [values.yaml]", f"manifests:\n{inline}")
    specs = [load_spec(Path(write("cluster.yaml", text)), {}) for text in files]
    specs.append(load_spec(Path(write("cluster.yaml", "{}")), {"LAB_MANIFESTS": inline}))
    expected, *found = (render_without_cluster(spec.manifests[0]) for spec in specs)
    assert expected and found == [expected, expected]
