"""`kfs history` shows the versions that etcd keeps, also of a deleted object."""

import re
from typing import Any

import pytest

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.cli.main import main
from k8sfromscratch.client import Client
from k8sfromscratch.components.apiserver.store import cache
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
    assert read_history("--limit=-1") == lines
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


def write_versions(cluster: BlockingCluster, name: str, count: int) -> None:
    for number in range(count):
        cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"n": str(number)}})


def test_a_short_lived_object_is_found(
    cluster: BlockingCluster, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cache, "WINDOW_EVENTS", 25)
    write_versions(cluster, "brief", 50)  # an earlier object of this name, whose first events expire
    cluster.delete("cm/brief")
    write_versions(cluster, "brief", 1)
    cluster.delete("cm/brief")
    write_versions(cluster, "other", 17)
    assert main(["history", "cm/brief", f"--kubeconfig={cluster.kubeconfig}"]) == 0
    assert re.fullmatch(r"revision \d+  deleted\nrevision .*\n  created\n", capsys.readouterr().out)


def test_the_permission_to_watch_is_optional(cluster: BlockingCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    write_versions(cluster, "listed", 8)
    cluster.delete("cm/listed")
    watch = Client.watch

    def forbid(*arguments: Any, **options: Any) -> Any:
        if options.get("field_selector") == "metadata.name=listed":
            raise Forbidden("cannot watch")
        return watch(*arguments, **options)

    monkeypatch.setattr(Client, "watch", forbid)
    assert main(["history", "cm/listed", f"--kubeconfig={cluster.kubeconfig}"]) == 0
