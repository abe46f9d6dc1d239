"""The formats of `kfs cluster check` and `kfs status`."""

from pathlib import Path

from junitparser import JUnitXml

from k8sfromscratch.provisioning.check.decisions.pod_tests import list_unjudged_topics
from k8sfromscratch.provisioning.commands.check.report import format_lines, write_junit
from k8sfromscratch.provisioning.model.decisions.findings import TOPICS, Diagnosis, Finding
from k8sfromscratch.provisioning.model.decisions.observations import PodTestResult

WARNING = Finding("certificates", "master-1", "a certificate expires", "renew it", is_warning=True)
FAILURE = Finding("services", "worker-1", "kubelet ends (\x1b[31m<red>)", "restart it")
FOUND = Diagnosis((WARNING, FAILURE), {"nodes": "the API does not respond"})


def test_the_text_has_each_remedy_and_failures_first() -> None:
    *topics, failure, warning, result = format_lines("shop", FOUND)
    assert {"FAILED   services", "warning  certificates", "skipped  nodes (the API does not respond)"} < {*topics}
    assert failure.endswith("What to do: restart it") and warning.endswith("What to do: renew it")
    assert result == "\nThe cluster shop is not healthy."


def test_a_cluster_whose_workloads_wait_is_not_called_healthy() -> None:
    waiting = Finding("workloads", "", "the pod web does not start", "ask why", is_warning=True)
    assert "healthy" not in [*format_lines("shop", Diagnosis((waiting,), {}))][-1]


def test_a_warning_does_not_fail_the_junit_report_and_a_colored_log_does_not_damage_it(tmp_path: Path) -> None:
    write_junit(tmp_path / "report.xml", "shop", FOUND)
    report = JUnitXml.fromfile(str(tmp_path / "report.xml"))
    assert (report.tests, report.failures, report.skipped) == (len(TOPICS), 1, 1)


def test_no_topic_passes_without_a_pod() -> None:
    result = PodTestResult(refused={"a namespace": "a policy denies it"})
    assert {"logs and exec", "pod network", "DNS", "metrics"} < {*list_unjudged_topics(result, [])}
