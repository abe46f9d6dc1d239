"""Tests commands with simulated pods: logs, exec, attach, wait and top.

Older releases use SPDY, and newer ones WebSocket.
"""

import pytest

from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from tests.support.programs.kubectl import Kubectl


def create(live, name, annotations, **spec):
    annotations = {f"{PREFIX}{key}": value for key, value in annotations.items()}
    body = {"containers": [{"name": "c", "image": "i"}], **spec}
    live.ask(
        f"/api/v1/namespaces/{live.namespace}/pods",
        {"metadata": {"name": name, "annotations": annotations}, "spec": body},
    )


def test_logs_contain_the_lines_of_the_annotation(live_release: Kubectl) -> None:
    live = live_release
    create(live, "web", {"logs": "first\nsecond\n"})
    live("wait", "pod/web", "--for=condition=Ready", "--timeout=30s")
    assert live("logs", "web") == "first\nsecond\n"
    assert live("logs", "web", "--tail=1") == "second\n"
    stamp, text = live("logs", "web", "--timestamps", "--tail=1").split()
    assert text == "second" and stamp == live.object("pod", "web")["status"]["startTime"].replace("Z", ".000000000Z")
    assert "previous terminated container" in live.fails("logs", "web", "--previous")


def test_a_followed_log_grows_and_ends_with_the_container(live: Kubectl) -> None:
    create(live, "web", {"logs": "first\n", "run-s": "never"}, restartPolicy="Never")
    live("wait", "pod/web", "--for=condition=Ready", "--timeout=30s")
    with live.start("logs", "web", "--follow") as following:
        assert following.line() == "first\n"
        live("annotate", "pod", "web", "--overwrite", f"{PREFIX}logs=first\nsecond\n")
        assert following.line() == "second\n"
        live("annotate", "pod", "web", "--overwrite", f"{PREFIX}run-s=0")
        assert following.line() == "" and following.ends() == 0


def test_logs_without_the_annotation_explain_it(live: Kubectl) -> None:
    create(live, "web", {})
    live("wait", "pod/web", "--for=condition=Ready", "--timeout=30s")
    assert f"{PREFIX}logs" in live("logs", "web")


def test_a_restarted_container_has_a_previous_log(live: Kubectl) -> None:
    create(live, "web", {"failures": "1", "run-s": "0", "logs": "crashed"})
    live("wait", "pod/web", "--for=jsonpath={.status.containerStatuses[0].restartCount}=1", "--timeout=30s")
    assert live("logs", "web", "--previous") == "crashed\n"


def test_exec_prints_the_output_of_the_annotation(live_release: Kubectl) -> None:
    live = live_release
    create(
        live,
        "web",
        {"exec": "pg_isready: accepting connections\npsql -c 'select 1': {stdout: a, stderr: b, exit-code: 3}"},
    )
    live("wait", "pod/web", "--for=condition=Ready", "--timeout=30s")
    assert live("exec", "web", "--", "pg_isready", "-q") == "accepting connections\n"
    failed = live.run("exec", "web", "--", "psql", "-c", "select 1")
    assert (failed.returncode, failed.stdout) == (3, "a\n") and failed.stderr.startswith("b\n")
    assert live("exec", "-i", "web", "--", "pg_isready", text="input") == "accepting connections\n"
    unknown = live.run("exec", "web", "--", "ls")
    assert unknown.returncode == 127 and f"{PREFIX}exec" in unknown.stderr


def test_run_attaches_until_the_pod_has_ended(live: Kubectl) -> None:
    annotation = f"--annotations={PREFIX}logs=done"
    printed = live("run", "once", "--image=i", "--restart=Never", "--rm", "--attach", annotation)
    assert printed.splitlines()[0] == "done" and "deleted" in printed


@pytest.mark.parametrize(
    ("settings", "words", "problem"),
    [
        ({"start-error": "ImagePullBackOff"}, ("logs", "p"), "is waiting to start: ImagePullBackOff"),
        ({"start-error": "ImagePullBackOff"}, ("exec", "p", "--", "ls"), 'container "c" of pod'),
        ({"run-s": "soon"}, ("logs", "p"), "is not a number of seconds"),
    ],
)
def test_a_pod_that_does_not_start_has_an_error(live: Kubectl, settings, words, problem):
    create(live, "p", settings)
    live("wait", "pod/p", "--for=jsonpath={.status.phase}=Pending", "--timeout=30s")
    live("wait", "pod/p", "--for=jsonpath={.status.containerStatuses[0].name}=c", "--timeout=30s")
    assert problem in live.fails(*words)


def create_job(live, name, annotations, **spec):
    template = {
        "metadata": {"annotations": {f"{PREFIX}{key}": value for key, value in annotations.items()}},
        "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]},
    }
    live.ask(
        f"/apis/batch/v1/namespaces/{live.namespace}/jobs",
        {"metadata": {"name": name}, "spec": {"template": template, **spec}},
    )


def test_wait_returns_when_a_job_has_repeated_its_failed_pods(live: Kubectl) -> None:
    create_job(live, "report", {"failures": "1", "run-s": "0", "logs": "42 lines\n"})
    live("wait", "job/report", "--for=condition=Complete", "--timeout=60s")
    status = live.object("job", "report")["status"]
    assert (status["failed"], status["succeeded"]) == (1, 1)
    lines = live("logs", "job/report", "--all-pods").splitlines()
    assert [line.partition("] ")[2] for line in lines] == ["42 lines"] * 2


def test_wait_returns_when_a_job_has_failed(live: Kubectl) -> None:
    create_job(live, "report", {"exit-code": "3", "run-s": "0"}, backoffLimit=0)
    live("wait", "job/report", "--for=condition=Failed", "--timeout=60s")
    failed = next(c for c in live.object("job", "report")["status"]["conditions"] if c["type"] == "Failed")
    assert failed["reason"] == "BackoffLimitExceeded"


def test_simulated_pods_accept_no_connections(live: Kubectl) -> None:
    create(live, "web", {})
    live("wait", "pod/web", "--for=condition=Ready", "--timeout=30s")
    assert "simulated pods accept no connections" in live.fails("port-forward", "web", "0:80")


def test_top_shows_usage_from_annotations_and_requests(live: Kubectl) -> None:
    create(live, "set", {"cpu": "250m", "memory": "64Mi"})
    requests = {"resources": {"requests": {"cpu": "2", "memory": "1Gi"}}}
    create(live, "requested", {}, containers=[{"name": "c", "image": "i", **requests}])
    live("wait", "pod/set", "pod/requested", "--for=condition=Ready", "--timeout=30s")
    assert live.table("top", "pods")[1:] == [["requested", "1000m", "512Mi"], ["set", "250m", "64Mi"]]
    nodes = live.table("top", "nodes")[1:]
    assert len(nodes) == 3 and sum(int(cpu.removesuffix("m")) for _, cpu, *_ in nodes) >= 1250


def test_kube_system_contains_the_usual_workloads(live_admin: Kubectl) -> None:
    system = live_admin.but(namespace="kube-system")
    system("rollout", "status", "deployment/coredns", "--timeout=60s")
    system("rollout", "status", "deployment/metrics-server", "--timeout=60s")
    system("rollout", "status", "daemonset/kube-proxy", "--timeout=60s")
    pods = system("get", "pods", "--output=jsonpath={.items[*].metadata.labels.k8s-app}").split()
    assert sorted(pods) == ["kube-dns"] * 2 + ["kube-proxy"] * 3 + ["metrics-server"]
    assert system.table("get", "service", "kube-dns")[1][2] == "10.96.0.10"
