"""Files in the volumes of pods, and the formats of the stores."""

import os
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from k8sfromscratch.client.store import Store
from k8sfromscratch.component_base.clock import SystemClock
from k8sfromscratch.components.log_collector import tail
from k8sfromscratch.components.log_collector.decisions.formats import build_loki, build_otlp
from k8sfromscratch.components.log_collector.decisions.records import LogEntry, Origin, parse_journal_entry
from k8sfromscratch.components.log_collector.files import Found, LogFiles, PlainLines, find_host_paths, find_pod_files
from k8sfromscratch.components.log_collector.pod_metadata import PodMetadata
from k8sfromscratch.components.log_collector.positions import Positions
from k8sfromscratch.linux.beneath import Directory

ORIGIN = Origin("pods", "n1", "default", "web-0", "uid-1", "nginx", "stdout", "web")
POD: dict[str, Any] = {
    "metadata": {
        "name": "web-0",
        "namespace": "default",
        "uid": "uid-1",
        "annotations": {"k8sfromscratch.io/log-files": "/var/log/app/*.log"},
    },
    "spec": {
        "volumes": [{"name": "logs", "emptyDir": {}}, {"name": "disk", "persistentVolumeClaim": {"claimName": "d"}}],
        "containers": [
            {"name": "a", "volumeMounts": [{"name": "logs", "mountPath": "/var/log", "subPath": "x"}]},
            {"name": "b", "volumeMounts": [{"name": "disk", "mountPath": "/var/log"}]},
        ],
    },
}
VOLUME = "uid-1/volumes/kubernetes.io~empty-dir/logs"


class KnownPods(PodMetadata):
    pod = POD

    def list(self) -> list[dict[str, Any]]:
        return [self.pod]


def test_the_path_in_a_container_leads_to_its_volume() -> None:
    assert list(find_host_paths(POD, "/var/log/app/*.log")) == [("a", f"{VOLUME}/x/app/*.log")]
    assert list(find_host_paths(POD, "/etc/passwd")) == []


def test_files_of_a_pod_are_read_and_links_are_not_followed(tmp_path: Path) -> None:
    directory = tmp_path / VOLUME / "x" / "app"
    directory.mkdir(parents=True)
    (directory / "a.log").write_text("first\n\nsecond\nunfinished")
    (tmp_path / "secret").write_text("of the node\n")
    (directory / "b.log").symlink_to(tmp_path / "secret")
    pods = KnownPods(None, "n1")
    files = LogFiles(
        tmp_path,
        lambda root: find_pod_files(pods, tmp_path, root),
        lambda: PlainLines(SystemClock()),
        Positions(tmp_path / "positions"),
    )
    files.scan()
    records = files.read(100)
    assert [record.text for record in records] == ["first", "second"]
    assert records[0].origin == Origin("files", "n1", "default", "web-0", "uid-1", "a", "/var/log/app/a.log")


def test_the_files_of_a_sidecar_are_found() -> None:
    pod = {**POD, "spec": {**POD["spec"], "initContainers": POD["spec"]["containers"], "containers": [{"name": "c"}]}}
    assert list(find_host_paths(pod, "/var/log/app/*.log")) == [("a", f"{VOLUME}/x/app/*.log")]


@pytest.mark.parametrize(
    ("namespace", "name", "claimed", "count"),
    [
        ("default", "web-0", "uid-1", 1),
        ("tenant", "web-0", "uid-1", 0),
        ("default", "other", "uid-1", 0),
        ("tenant", "web-0", "uid-2/../uid-1", 0),
        ("tenant", "web-0", "\0", 0),
    ],
)
def test_a_mirror_pod_leads_only_to_the_files_of_its_static_pod(
    tmp_path: Path, namespace: str, name: str, claimed: str, count: int
) -> None:
    for directory in (f"{VOLUME}/x/app", "uid-2", "default_web-0_uid-1", "tenant_web-0_uid-2"):
        (tmp_path / directory).mkdir(parents=True)
    (tmp_path / VOLUME / "x/app/a.log").touch()
    annotations = {**POD["metadata"]["annotations"], "kubernetes.io/config.mirror": claimed}
    pods = KnownPods(None, "n1")
    pods.pod = {**POD, "metadata": {"namespace": namespace, "name": name, "uid": "mirror", "annotations": annotations}}
    with Directory.at(tmp_path) as root:
        assert [found.origin.uid for found in find_pod_files(pods, tmp_path, root)] == ["uid-1"] * count


@pytest.mark.parametrize(
    ("namespace", "name", "app"), [("default", "web-0", "web"), ("tenant", "web-0", ""), ("default", "other", "")]
)
def test_only_its_own_mirror_pod_labels_the_logs_of_a_static_pod(namespace: str, name: str, app: str) -> None:
    def get_informer(resource: object, field_selector: str, indexers: Any) -> SimpleNamespace:
        store, metadata = (
            Store(indexers),
            {"namespace": namespace, "name": name, "uid": "mirror", "labels": {"app": "web"}},
        )
        store.set({"metadata": {**metadata, "annotations": {"kubernetes.io/config.mirror": "hash"}}})
        return SimpleNamespace(store=store)

    informers: Any = SimpleNamespace(get=get_informer)
    assert PodMetadata(informers, "n1").build_origin("pods", "default", "web-0", "hash", "a").app == app


def test_a_busy_namespace_takes_turns_with_the_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tail, "LINES_MAX", 2)
    (tmp_path / "busy").write_text("1\n2\n3\n4\n5\n")
    (tmp_path / "quiet").write_text("a\nb\n")
    found = [Found(name, ORIGIN._replace(namespace=name)) for name in ("busy", "quiet")]
    files = LogFiles(tmp_path, lambda _: iter(found), lambda: PlainLines(SystemClock()), Positions(tmp_path / "state"))
    files.scan()
    assert ["".join(record.text for record in files.read(2)) for _ in range(5)] == ["12", "ab", "34", "5", ""]


def test_formats() -> None:
    records = [LogEntry(5, "one", ORIGIN), LogEntry(6, "two", ORIGIN._replace(detail="stderr"))]
    labels = {"job": "pods", "node": "n1", "namespace": "default", "pod": "web-0", "container": "nginx", "app": "web"}
    assert build_loki(records) == {
        "streams": [
            {"stream": {**labels, "stream": "stdout"}, "values": [["5", "one"]]},
            {"stream": {**labels, "stream": "stderr"}, "values": [["6", "two"]]},
        ]
    }
    (resource,) = build_otlp(records)["resourceLogs"]
    attributes = {item["key"]: item["value"]["stringValue"] for item in resource["resource"]["attributes"]}
    assert attributes["service.name"] == "web" and attributes["k8s.pod.name"] == "web-0"
    logs = resource["scopeLogs"][0]["logRecords"]
    assert [(log["timeUnixNano"], log["body"]["stringValue"]) for log in logs] == [("5", "one"), ("6", "two")]


@pytest.mark.parametrize("message", ["ready", [114, 101, 97, 100, 121]])
def test_journal_entries(message: object) -> None:
    entry = {"__REALTIME_TIMESTAMP": "1767323045000001", "MESSAGE": message, "_SYSTEMD_UNIT": "kubelet.service"}
    assert parse_journal_entry(entry, "n1") == LogEntry(
        1767323045000001000, "ready", Origin("journal", "n1", detail="kubelet.service")
    )


def test_a_path_cannot_leave_its_volume() -> None:
    assert list(find_host_paths(POD, "/var/log/../other/*.log")) == []


def test_a_pod_with_many_files_and_any_names(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    directory = tmp_path / VOLUME / "x" / "app"
    directory.mkdir(parents=True)
    for number in range(250):
        (directory / os.fsdecode(b"\xff%d.log" % number)).write_text("a line\n")
    pods, positions = KnownPods(None, "n1"), Positions(tmp_path / "positions")
    files = LogFiles(
        tmp_path, lambda root: find_pod_files(pods, tmp_path, root), lambda: PlainLines(SystemClock()), positions
    )
    files.scan()
    files.scan()
    records = files.read(1000)
    assert len(records) == 200 and records[0].origin.detail == "/var/log/app/\ufffd0.log"
    assert caplog.text.count("pod default/web-0 has more than 200 log files") == 1
    shutil.rmtree(directory)
    assert files.read(1000) == []  # closes the files
