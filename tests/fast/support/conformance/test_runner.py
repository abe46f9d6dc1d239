"""The runner of upstream's suite selects specs, reads their reports, and serves their images."""

import json
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest

from k8sfromscratch.provisioning.artifacts import oci
from k8sfromscratch.provisioning.artifacts.tree import Tree
from tests.runners.conformance import suite
from tests.runners.conformance.images import Image
from tests.runners.conformance.junit import Case, read_junit
from tests.runners.conformance.mirror import serve_images
from tests.runners.conformance.run import main


def test_a_spec_that_has_not_begun_has_no_result() -> None:
    name = "[sig-a] Pods should run [Conformance]"
    assert suite.judge(name, Case(f"[It] {name}", "skipped", 0.0), "a.log").outcome == "broken"
    assert suite.judge(name, None, "a.log").outcome == "broken"


def test_the_steps_around_the_specs_are_no_specs(tmp_path: Path) -> None:
    file = tmp_path / "junit_01.xml"
    file.write_text(
        '<testsuites><testsuite name="Kubernetes e2e suite">'
        '<testcase name="[SynchronizedBeforeSuite]" classname="Kubernetes e2e suite" status="passed" time="0"/>'
        '<testcase name="[It] [sig-a] Pods should run [Conformance]" classname="Kubernetes e2e suite" time="0"/>'
        "</testsuite></testsuites>"
    )
    assert list(suite.index_specs(read_junit(file))) == ["[sig-a] Pods should run [Conformance]"]


def test_no_reason_leaves_out_a_conformance_spec() -> None:
    assert suite.select_specs(["a [Conformance]", "a", "b"], {"why": ["^a"]}) == ["a [Conformance]", "b"]


def test_specs_that_disturb_others_are_serial() -> None:
    assert suite.is_serial("[sig-apps] Daemon set [Serial] should run [Conformance]")
    assert suite.is_serial("[sig-node] Taints [Disruptive] should evict [Conformance]")
    assert not suite.is_serial("[sig-node] Pods should run [Conformance]")


def test_the_mirror_has_each_tag_of_its_images_and_no_other_image(tmp_path: Path) -> None:
    layer = oci.ensure_layer(tmp_path / "empty.tar.gz", Tree)
    with serve_images({"nginx": Image((layer,), oci.ImageConfig())}, "127.0.0.1") as url:

        def read(path: str) -> bytes:
            with urlopen(f"{url}/v2/tests/{path}", timeout=60) as response:
                return bytes(response.read())

        old, new = (json.loads(read(f"nginx/manifests/{tag}")) for tag in ("1.15", "1.27"))
        assert old["config"] != new["config"]
        assert read(f"nginx/blobs/{new['layers'][0]['digest']}") == layer.file.read_bytes()
        with pytest.raises(HTTPError, match="404") as raised:
            read("alpine/manifests/3.1")
        raised.value.close()


def test_missing_programs_are_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "e2e.test").touch(0o755)
    with pytest.raises(SystemExit):
        main([str(tmp_path)])
    assert "lacks these programs of upstream: kubectl, agnhost" in capsys.readouterr().err


def test_a_spec_is_selected_without_the_releases_that_its_report_adds() -> None:
    assert suite.focus("update [KubeletMinVersion:1.33] [kubelet: [>=1.33]]") == r"update \[KubeletMinVersion:1\.33\]$"
