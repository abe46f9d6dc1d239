"""The file of --config: its values apply unless a flag sets them."""

from pathlib import Path

import pytest

from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.components.scheduler.config import SchedulerFlags
from k8sfromscratch.components.scheduler.configuration_file import apply_file

TEXT = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
clientConnection: {kubeconfig: /etc/scheduler.kubeconfig}
leaderElection: {leaderElect: false, leaseDuration: 1m, resourceName: second}
podMaxBackoffSeconds: 20
enableProfiling: true
profiles: [{schedulerName: first}, {schedulerName: second}]
"""


def test_flags_override_the_file(tmp_path: Path) -> None:
    file = tmp_path / "scheduler.yaml"
    file.write_text(TEXT)
    flags = SchedulerFlags.parse([f"--config={file}", "--leader-elect-resource-name=third"])
    merged, options = apply_file(flags)
    assert (merged.kubeconfig, merged.leader_elect, merged.profiling) == ("/etc/scheduler.kubeconfig", False, True)
    assert apply_file(SchedulerFlags.parse([f"--config={file}", "--profiling=false"]))[0].profiling is False
    assert (merged.leader_elect_lease_duration, merged.leader_elect_resource_name) == (60, "third")
    assert [profile.name for profile in options.profiles] == ["first", "second"]
    assert (options.initial_backoff_s, options.max_backoff_s) == (1, 20)


@pytest.mark.parametrize(
    ("text", "more", "message"),
    [
        (TEXT, ["--scheduler-name=x"], "--scheduler-name and --config exclude each other"),
        (TEXT + "unknown: 1", [], 'unknown field "unknown"$'),
        ("kind: a\nb: }", [], "the file is not YAML: line 2, column 4$"),
        (f"{TEXT}\n---\nkind: ConfigMap", [], r"the file contains several YAML documents: line \d+, column 1$"),
        (None, [], "No such file or directory"),
    ],
)
def test_wrong_files(tmp_path: Path, text: str | None, more: list[str], message: str) -> None:
    file = tmp_path / "scheduler.yaml"
    if text is not None:
        file.write_text(text)
    with pytest.raises(StartError, match=message):
        apply_file(SchedulerFlags.parse([f"--config={file}", *more]))
