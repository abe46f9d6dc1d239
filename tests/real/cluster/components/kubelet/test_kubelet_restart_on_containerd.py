"""Running pods after a restart of the kubelet: they keep their containers and their cgroups."""

import asyncio
import os

from k8sfromscratch.client import Informer
from k8sfromscratch.components.kubelet.pods import relist_timer


def test_a_restarted_kubelet_ends_no_pod_before_it_has_read_all_pods(run_story, monkeypatch):
    """The kubelet lists the runtime's containers while it reads the pods, and removes those of deleted pods."""
    wait_synced = Informer.wait_synced

    async def wait_longer(informer: Informer) -> None:
        await wait_synced(informer)
        await asyncio.sleep(2 * relist_timer.RELIST_S)

    async def story(made):
        await made.create("app")
        before = await made.running("app")
        await made.stop_kubelet()
        monkeypatch.setattr(Informer, "wait_synced", wait_longer)
        await made.start_kubelet()
        await asyncio.sleep(3 * relist_timer.RELIST_S)
        (kept,) = [container for _, container in await made.runtime.list_containers(before["metadata"]["uid"])]
        assert before["status"]["containerStatuses"][0]["containerID"].endswith(f"://{kept.id}")
        assert kept.alive

    run_story(story)


def test_an_idle_kubelet_notices_the_end_of_a_container(run_story, monkeypatch, tmp_path):
    """Without an event of the runtime, the kubelet would list the containers only after an hour."""
    for name, value in {"QUIET_S": 3600, "RELIST_S": 0.5, "SUBSCRIBE_S": 1}.items():
        monkeypatch.setattr(relist_timer, name, value)
    waiting = {
        "name": "app",
        "command": ["sh", "-c", "until [ -e /signal/end ]; do sleep 0.2; done"],
        "volumeMounts": [{"name": "signal", "mountPath": "/signal"}],
    }

    async def story(made):
        volumes = [{"name": "signal", "hostPath": {"path": str(tmp_path)}}]
        await made.create("app", waiting, restartPolicy="Never", volumes=volumes)
        await made.running("app")
        await asyncio.sleep((relist_timer.RELISTS_AFTER_EVENT + 4) * relist_timer.RELIST_S)
        (tmp_path / "end").touch()
        await made.ended("app", "Succeeded")

    run_story(story)


def test_restarts_under_load_stop_no_container_and_lose_no_exit_code(run_story, containerd, tmp_path):
    """Eight pods work and write logs. Half of them end while the kubelet and the runtime are stopped."""
    volumes = [{"name": "signal", "hostPath": {"path": str(tmp_path)}}]
    codes = {f"pod-{number}": number for number in range(8)}
    ending = [name for name, code in codes.items() if code % 2 == 0]

    def end_pods() -> None:
        for name in ending:
            os.mkfifo(tmp_path / name)
        (tmp_path / "end").touch()
        for name in ending:
            (tmp_path / name).read_text()  # waits for the container's last command

    async def story(cluster):
        for name, code in codes.items():
            file = "end" if name in ending else "never"
            work = f"until test -e /signal/{file}; do echo working; sleep 0.1; done"
            command = ["sh", "-c", f"{work}; echo > /signal/{name}; exit {code}"]
            app = {"name": "app", "command": command, "volumeMounts": [{"name": "signal", "mountPath": "/signal"}]}
            await cluster.create(name, app, volumes=volumes, restartPolicy="Never")
        before = {name: (await cluster.running(name))["status"]["containerStatuses"][0] for name in codes}
        await cluster.stop_kubelet()
        await asyncio.to_thread(containerd.restart, while_stopped=end_pods)
        await cluster.start_kubelet()
        for name in ending:
            pod = await cluster.pod_where(name, lambda status: status["phase"] != "Running")
            code = pod["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"]
            assert code == codes[name] or (code == 255 and not containerd.keeps_exit_codes)
        for name in codes.keys() - ending:
            (status,) = (await cluster.running(name))["status"]["containerStatuses"]
            assert (status["containerID"], status["state"]) == (before[name]["containerID"], before[name]["state"])
            assert await cluster.exec(name, "echo", "alive") == "alive\n"

    run_story(story)
