"""The result of a scheduled backup, from systemd to the diagnosis and the metrics."""

from prometheus_client import CollectorRegistry

from k8sfromscratch.components.controller_manager.metrics import BackupMetrics
from k8sfromscratch.core.backup_status import ANNOTATION, LATE_S, BackupStatus
from k8sfromscratch.provisioning.check.decisions.objects import judge_backup


def test_a_backup_is_overdue_an_hour_after_its_time() -> None:
    assert not list(judge_backup("a", BackupStatus(due_s=60), 60 + LATE_S))
    (finding,) = judge_backup("a", BackupStatus(due_s=60), 61 + LATE_S)
    assert finding.cause == "the backup of a is overdue since 1970-01-01 00:01 UTC"


def test_the_metrics_skip_invalid_annotations() -> None:
    texts = {"a": BackupStatus("daily", 5, 9, "full").format(), "b": "[]", "c": BackupStatus(due_s=10**400).format()}
    nodes = [{"metadata": {"name": name, "annotations": {ANNOTATION: text}}} for name, text in texts.items()]
    samples = [
        each for family in BackupMetrics(CollectorRegistry(), lambda: nodes).collect() for each in family.samples
    ]
    assert [(each.labels["node"], each.value) for each in samples] == [("a", 1), ("a", 5), ("a", 9)]
