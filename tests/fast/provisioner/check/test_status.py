"""Output of `kfs status` for a real cluster and for one with problems."""

import io
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from rich.console import Console

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.provisioning.check.commands.status.gather import ClusterStatus, Component, Leader, Node
from k8sfromscratch.provisioning.check.commands.status.store import Certificate, Member, read_node_certificates
from k8sfromscratch.provisioning.check.commands.status.view import draw
from tests.support.programs.kfs_process import kfs_up

KFS = (sys.executable, "-m", "k8sfromscratch.cli")


def drawn(status: ClusterStatus) -> str:
    console = Console(file=io.StringIO(), width=160)
    draw(status, console)
    assert isinstance(console.file, io.StringIO)
    return console.file.getvalue()


def test_a_cluster_that_does_not_respond_is_reported(tmp_path: Path) -> None:
    with kfs_up(tmp_path, "--data-dir", str(tmp_path / "data")) as up:
        pass
    done = up.result(*KFS, "status")
    assert done.returncode == 1
    assert "does not answer" in done.stdout and "nodes: " in done.stdout and "Traceback" not in done.stderr


@pytest.mark.parametrize(("text", "said"), [("{", "is not YAML"), ("{}", "has no current-context")])
def test_errors_in_the_kubeconfig_name_the_file(
    tmp_path: Path, text: str, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    from k8sfromscratch.cli.main import main

    file = tmp_path / "config"
    file.write_text(text)
    assert main(["status", "--kubeconfig", str(file)]) == 2
    assert str(file) in capsys.readouterr().err


def test_problems_are_shown() -> None:
    status = ClusterStatus(
        "https://192.0.2.1:6443",
        KUBERNETES_VERSION,
        {"ping": True, "etcd": False},
        [
            Node(
                "worker-1",
                (),
                "Unknown",
                "Kubelet stopped posting node status.",
                False,
                KUBERNETES_VERSION,
                "containerd://1.6",
                "192.0.2.9",
                4,
            )
        ],
        [Component("coredns", "abc123", 1, 2)],
        [
            Member("master-1", "https://192.0.2.11:2379", "3.5.0", leader=True, size_bytes=2_500_000),
            Member("master-2", "https://192.0.2.12:2379", why="it did not answer within 5 s"),
        ],
        [Leader("kube-scheduler", "master-1", 40.0, 15.0), Leader("kube-controller-manager", "", float("inf"), 15.0)],
        [Certificate("apiserver", -1.0), Certificate("yours", 12.0)],
        {"default": {"Running": 1, "CrashLoopBackOff": 2}},
        ["pods: forbidden"],
    )
    assert not status.is_healthy
    shown = drawn(status)
    for said in (
        "needs attention",
        "not ready: etcd",
        "Unknown, cordoned",
        "Kubelet stopped posting",
        "40 s ago",
        "nobody",
        "expired",
        "warning: the certificate yours expires in 12.0 days",
        "2 CrashLoopBackOff",
        "pods: forbidden",
        "1/2",
        "it did not answer within 5 s",
    ):
        assert said in shown, (said, shown)
    assert next(line.split()[:2] for line in shown.splitlines() if "2.5 MB" in line) == ["master-1", "leader"]


def test_only_a_complete_cluster_is_healthy() -> None:
    node = Node("n", (), "True", "", True, "", "", "", 0)
    leader = Leader("kube-scheduler", "m", 1.0, 15.0)
    component, member = Component("coredns", "", 2, 2), Member("master-1", "u", leader=True)
    well = ClusterStatus("s", "v", {"ping": True}, [node], [component], [member], [leader])
    assert well.is_healthy
    assert not ClusterStatus("s", "v", {}, [node]).is_healthy
    assert not ClusterStatus("s", "v", {"ping": False}, [node]).is_healthy
    assert not ClusterStatus(
        "s", "v", {"ping": True}, [node], leaders=[Leader("kube-scheduler", "m", 16.0, 15.0)]
    ).is_healthy
    assert not ClusterStatus("s", "v", {"ping": True}, [node], [Component("coredns", "", 1, 2)]).is_healthy
    assert not ClusterStatus("s", "v", {"ping": True}, [node], members=[Member("master-2", "u", why="down")]).is_healthy


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ('{"a": "2026-03-01T00:00:00Z", "b": "2026-01-11T00:00:00Z"}', [Certificate("n: b", 10.0)]),
        *((text, []) for text in ("", "{}", "[1]", '{"a": 1}', '{"a": "soon"}')),
    ],
)
def test_a_node_reports_its_certificates(text: str, found: list[Certificate]) -> None:
    node = {"metadata": {"name": "n", "annotations": {"k8sfromscratch.io/certificates": text}}}
    assert read_node_certificates(node, datetime(2026, 1, 1, tzinfo=UTC)) == found
