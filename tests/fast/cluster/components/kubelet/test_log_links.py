"""The links in /var/log/containers."""

from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.components.kubelet.log_links import LogLinks, remove_lost_links
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState
from tests.support.fakes.pod_machine import make_pod


def make_container(log_root: Path, attempt: int) -> Container:
    path = str(log_root / f"default_web_u1/app/{attempt}.log")
    return Container(f"id{attempt}", "app", "s", attempt, ContainerState.RUNNING, datetime.now(UTC), log_path=path)


def read_links(directory: Path) -> dict[str, str]:
    return {link.name: link.readlink().name for link in directory.iterdir()}


def test_a_link_exists_as_long_as_its_container(tmp_path: Path) -> None:
    directory, containers = tmp_path / "containers", [make_container(tmp_path, attempt) for attempt in (0, 1)]
    LogLinks(directory).follow(make_pod(), containers[:1])
    after_restart = LogLinks(directory)
    after_restart.follow(make_pod(), containers)
    assert read_links(directory) == {"web_default_app-id0.log": "0.log", "web_default_app-id1.log": "1.log"}
    after_restart.follow(make_pod(), containers[1:])
    assert read_links(directory) == {"web_default_app-id1.log": "1.log"}


def test_a_long_name_is_shortened_and_leads_to_the_newest_log(tmp_path: Path) -> None:
    pod = {"metadata": {"name": "a" * 253, "namespace": "default"}}
    LogLinks(tmp_path).follow(pod, [make_container(tmp_path, attempt) for attempt in (0, 1)])
    assert read_links(tmp_path) == {"a" * 251 + ".log": "1.log"}


def test_only_links_to_removed_pods_are_lost(tmp_path: Path) -> None:
    links, logs = tmp_path / "containers", tmp_path / "pods"
    links.mkdir()
    (logs / "pod/app").mkdir(parents=True)
    for name, target in (("rotating", logs / "pod/app/0.log"), ("lost", logs / "old/app/0.log"), ("other", "/no/a")):
        (links / name).symlink_to(target)
    (links / "file").touch()
    remove_lost_links(links, logs)
    assert {link.name for link in links.iterdir()} == {"rotating", "other", "file"}
