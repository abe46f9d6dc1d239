"""`kfs history` shows the versions that etcd keeps, also of a deleted object."""

import re

import pytest

from k8sfromscratch.cli.main import main
from k8sfromscratch.embedded.python_api import BlockingCluster


def test_changes_have_their_fields_and_authors(cluster: BlockingCluster, capsys: pytest.CaptureFixture[str]) -> None:
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "colors"}}
    for color in ("red", "green", "blue"):
        cluster.apply({**config_map, "data": {"color": color}})

    def read_history(*options: str) -> list[str]:
        assert main(["history", "cm/colors", f"--kubeconfig={cluster.kubeconfig}", *options]) == 0
        return capsys.readouterr().out.splitlines()

    lines = read_history()
    assert [line for line in lines if line.startswith("  ")] == [
        "  data.color: green → blue",
        "  data.color: red → green",
        "  created",
    ]
    assert all(re.fullmatch(r"revision \d+  20\S+Z  kfs", line) for line in lines if line.startswith("revision"))
    assert read_history("--limit=1")[-1].endswith("etcd keeps no earlier version, or --limit hides them")
    cluster.delete("cm/colors")
    deleted, *rest = read_history()
    assert re.fullmatch(r"revision \d+  deleted", deleted) and rest == lines
    for color in ("red", "blue"):
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "colors"}, "stringData": {"color": color}}
        cluster.apply(secret)
    assert main(["history", "secret/colors", f"--kubeconfig={cluster.kubeconfig}"]) == 0
    assert "  data.color: *** → ***" in capsys.readouterr().out.splitlines()
    assert main(["history", "cm/none", f"--kubeconfig={cluster.kubeconfig}"]) == 1
    assert capsys.readouterr().err == 'kfs: configmaps "none" not found: check the name and the namespace\n'
