"""Pods with real containers: start, end and restart, also while the kubelet is stopped."""

import asyncio
import contextlib

from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.components.kubelet.pods import node_workers, pod_actions
from k8sfromscratch.core.containers.runtime_state import ContainerState
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure

FOREVER = "trap 'exit 0' TERM; sleep 1000 & wait"
DEAF = "trap '' TERM; echo up; while :; do sleep 0.05; done"


def state(status: dict, name: str = "app") -> dict:
    """Returns the state of one container, or an empty waiting state."""
    listed = [*status.get("initContainerStatuses", []), *status.get("containerStatuses", [])]
    return next((c for c in listed if c["name"] == name), {"state": {}, "restartCount": 0, "ready": False})


def test_a_pod_runs_and_is_deleted(run_story):
    async def story(cluster):
        await cluster.create("web", {"name": "app", "command": ["sh", "-c", f"echo hello; {FOREVER}"]})
        status = (await cluster.running("web"))["status"]
        assert status["podIP"].startswith("10.213.")
        assert (status["hostIP"], status["qosClass"]) == ("127.0.0.1", "BestEffort")
        assert {c["type"]: c["status"] for c in status["conditions"]} == dict.fromkeys(
            ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"], "True"
        )
        app = state(status)
        assert app["containerID"].startswith(("containerd://", "docker://", "native://"))
        assert (app["image"], app["restartCount"], app["started"]) == ("docker.io/library/busybox:latest", 0, True)
        await cluster.event("web", "Started")
        assert {reason for reason, _ in await cluster.events("web")} == {"Pulled", "Created", "Started"}
        await cluster.logged("web", "hello\n")
        link = cluster.options.log_links / f"web_default_app-{app['containerID'].partition('://')[2]}.log"
        assert link.read_text().endswith(" stdout F hello\n")
        await cluster.client.delete(PODS, "web", "default")
        await cluster.gone("web")
        assert await cluster.event("web", "Killing") == "Stopping container app"
        assert await cluster.event("n1", "Starting") == "Starting kubelet."

    run_story(story)


def test_a_crashing_container_is_restarted_and_then_waits(run_story):
    async def story(cluster):
        await cluster.create("crash", {"name": "app", "command": ["sh", "-c", "echo run; exit 3"]})
        status = (
            await cluster.pod_where("crash", lambda s: "waiting" in state(s)["state"] and state(s)["restartCount"] == 1)
        )["status"]
        app = state(status)
        assert app["state"]["waiting"]["reason"] == "CrashLoopBackOff"
        assert (app["lastState"]["terminated"]["exitCode"], app["lastState"]["terminated"]["reason"]) == (3, "Error")
        assert status["phase"] == "Running"
        assert await cluster.log("crash") == "run\nrun\n"

    run_story(story)


def test_init_containers_sidecars_and_regular_containers_run_in_order(run_story):
    async def story(cluster):
        def writes(word: str, then: str = "") -> list[str]:
            return ["sh", "-c", f"echo {word} >>/shared/order; {then}"]

        # The next container can start before this one has written its first line.
        has_written = {"exec": {"command": ["sh", "-c", "until grep -q side /shared/order; do sleep 0.05; done"]}}
        mount = [{"name": "shared", "mountPath": "/shared"}]
        common = {"image": "busybox", "imagePullPolicy": "Never", "volumeMounts": mount}
        await cluster.create(
            "ordered",
            {"name": "app", "command": writes("main", FOREVER), "volumeMounts": mount},
            initContainers=[
                {**common, "name": "first", "command": writes("first")},
                {
                    **common,
                    "name": "side",
                    "command": writes("side", FOREVER),
                    "restartPolicy": "Always",
                    "lifecycle": {"postStart": has_written},
                },
                {**common, "name": "second", "command": writes("second")},
            ],
            volumes=[{"name": "shared", "emptyDir": {}}],
        )
        status = (await cluster.running("ordered"))["status"]
        assert state(status, "first")["state"]["terminated"]["reason"] == "Completed"
        assert state(status, "side")["ready"]
        written = await cluster.exec(
            "ordered", "sh", "-c", "until grep -q main /shared/order; do sleep 0.05; done; cat /shared/order"
        )
        assert written == "first\nside\nsecond\nmain\n"

    run_story(story)


def test_pods_of_jobs_succeed_fail_or_exceed_their_deadline(run_story):
    async def story(cluster):
        await cluster.create("good", {"name": "app", "command": ["true"]}, restartPolicy="Never")
        await cluster.create("bad", {"name": "app", "command": ["sh", "-c", "exit 5"]}, restartPolicy="Never")
        await cluster.create("late", restartPolicy="Never", activeDeadlineSeconds=1)
        await cluster.ended("good", "Succeeded")
        bad = (await cluster.ended("bad", "Failed"))["status"]
        assert state(bad)["state"]["terminated"]["exitCode"] == 5
        late = (await cluster.ended("late", "Failed"))["status"]
        assert late["reason"] == "DeadlineExceeded"
        good = (await cluster.pod("good"))["status"]
        assert next(c for c in good["conditions"] if c["type"] == "Ready")["reason"] == "PodCompleted"

    run_story(story)


def test_the_status_contains_the_termination_message(run_story):
    async def story(cluster):
        await cluster.create(
            "told",
            {"name": "file", "command": ["sh", "-c", "echo -n because >/dev/termination-log; exit 1"]},
            {
                "name": "log",
                "command": ["sh", "-c", "echo last words; exit 1"],
                "terminationMessagePolicy": "FallbackToLogsOnError",
            },
            restartPolicy="Never",
        )
        status = (await cluster.ended("told", "Failed"))["status"]
        assert state(status, "file")["state"]["terminated"]["message"] == "because"
        assert state(status, "log")["state"]["terminated"]["message"] == "last words\n"

    run_story(story)


def test_a_running_grace_period_can_be_shortened(run_story):
    async def story(cluster):
        await cluster.create("deaf", {"name": "app", "command": ["sh", "-c", DEAF]}, terminationGracePeriodSeconds=600)
        await cluster.running("deaf")
        await cluster.client.delete(PODS, "deaf", "default")
        await cluster.event("deaf", "Killing")
        assert (await cluster.pod("deaf"))["metadata"]["deletionGracePeriodSeconds"] == 600
        await cluster.client.delete(PODS, "deaf", "default", grace_period_s=1)
        await cluster.gone("deaf")

    run_story(story)


def test_readiness_is_probed_until_a_deleted_pod_has_ended(run_story):
    async def story(cluster):
        probe = {
            "exec": {"command": ["test", "-e", "/tmp/ready"]},
            "periodSeconds": 1,
            "failureThreshold": 1,
            "timeoutSeconds": 60,
        }
        await cluster.create(
            "web",
            {"name": "app", "command": ["sh", "-c", DEAF], "readinessProbe": probe},
            terminationGracePeriodSeconds=600,
        )
        await cluster.pod_where("web", lambda s: "running" in state(s)["state"])
        await cluster.client.delete(PODS, "web", "default")
        await cluster.event("web", "Killing")
        assert not state((await cluster.pod("web"))["status"])["ready"], "it never was"
        await cluster.exec("web", "touch", "/tmp/ready")
        await cluster.pod_where("web", lambda s: state(s)["ready"])
        await cluster.exec("web", "rm", "/tmp/ready")
        await cluster.pod_where("web", lambda s: not state(s)["ready"])
        await cluster.client.delete(PODS, "web", "default", grace_period_s=1)
        await cluster.gone("web")

    run_story(story)


def test_hooks_run_after_the_start_and_before_the_end(run_story, tmp_path):
    async def story(cluster):
        def hook(word: str) -> dict:
            return {"exec": {"command": ["sh", "-c", f"echo {word} >>/out/hooks"]}}

        (tmp_path / "out").mkdir()
        await cluster.create(
            "hooked",
            {
                "name": "app",
                "lifecycle": {"postStart": hook("started"), "preStop": hook("stopping")},
                "volumeMounts": [{"name": "out", "mountPath": "/out"}],
            },
            {"name": "bad", "lifecycle": {"postStart": {"exec": {"command": ["false"]}}}},
            volumes=[{"name": "out", "hostPath": {"path": str(tmp_path / "out"), "type": "Directory"}}],
            terminationGracePeriodSeconds=30,  # which includes the hook's time
        )
        assert "PostStartHook failed" in await cluster.event("hooked", "FailedPostStartHook")
        await cluster.client.delete(PODS, "hooked", "default")
        await cluster.gone("hooked")
        assert (tmp_path / "out" / "hooks").read_text() == "started\nstopping\n"

    run_story(story)


def test_a_restarted_kubelet_continues_with_running_pods(run_story):
    async def story(cluster):
        await cluster.create(
            "stays", {"name": "app", "readinessProbe": {"exec": {"command": ["true"]}, "timeoutSeconds": 60}}
        )
        await cluster.create("goes")
        before = (await cluster.running("stays"))["status"]
        await cluster.running("goes")
        await cluster.stop_kubelet()
        await cluster.client.delete(PODS, "goes", "default", grace_period_s=0)
        await cluster.start_kubelet()

        async def orphan_is_gone() -> bool:
            return {owner.name for owner, _ in await cluster.runtime.list_sandboxes()} == {"stays"}

        await cluster.until(orphan_is_gone)
        after = (await cluster.pod("stays"))["status"]
        assert after["containerStatuses"] == before["containerStatuses"]
        assert after["conditions"] == before["conditions"]

    run_story(story)


def test_the_next_kubelet_removes_logs_of_a_pod_that_the_runtime_no_longer_has(run_story, monkeypatch):
    monkeypatch.setattr(node_workers, "HOUSEKEEPING_S", 0.1)

    async def story(cluster):
        for name in ("stays", "goes"):
            await cluster.create(name)
            await cluster.running(name)
        await cluster.stop_kubelet()
        await cluster.client.delete(PODS, "goes", "default", grace_period_s=0)
        (sandbox,) = [sandbox for owner, sandbox in await cluster.runtime.list_sandboxes() if owner.name == "goes"]
        await cluster.runtime.stop_sandbox(sandbox.id)
        await cluster.runtime.remove_sandbox(sandbox.id)
        await cluster.start_kubelet()

        async def has_one_link() -> bool:
            return len(list(cluster.options.log_links.iterdir())) == 1

        await cluster.until(has_one_link)
        (logs,) = cluster.options.log_root.iterdir()
        assert logs.name.startswith("default_stays_")

    run_story(story)


def test_a_pod_that_does_not_fit_is_rejected_unless_it_runs(run_story):
    async def story(cluster):
        port = [{"containerPort": 80, "hostPort": 18080}]
        await cluster.client.patch(NODES, "n1", {"metadata": {"labels": {"zone": "a"}}})
        await cluster.create("first", {"name": "app", "ports": port}, nodeSelector={"zone": "a"})
        before = (await cluster.running("first"))["status"]
        await cluster.create("second", {"name": "app", "ports": port})
        second = (await cluster.ended("second", "Failed"))["status"]
        assert (second["reason"], "containerStatuses" in second) == ("NodePorts", False)
        assert (
            await cluster.event("second", "NodePorts")
            == "Predicate NodePorts failed: node(s) didn't have free ports for the requested pod ports"
        )
        await cluster.create("large", {"name": "app", "resources": {"requests": {"cpu": "1000"}}})
        assert (await cluster.ended("large", "Failed"))["status"]["reason"] == "OutOfcpu"
        await cluster.stop_kubelet()
        await cluster.client.patch(NODES, "n1", {"metadata": {"labels": {"zone": None}}})
        await cluster.create("late", nodeSelector={"zone": "a"})
        await cluster.start_kubelet()
        assert (await cluster.ended("late", "Failed"))["status"]["reason"] == "NodeAffinity"
        await cluster.create("after")
        await cluster.running("after")
        first = (await cluster.pod("first"))["status"]
        assert (first["phase"], first["containerStatuses"]) == ("Running", before["containerStatuses"])
        assert (await cluster.pod("second"))["status"] == second

    run_story(story)


def test_a_container_that_ended_without_a_kubelet_is_restarted(run_story):
    async def story(cluster):
        await cluster.create(
            "web",
            {"name": "app", "command": ["sh", "-c", "touch /tmp/x; echo up; while [ -e /tmp/x ]; do sleep 0.05; done"]},
        )
        uid = (await cluster.running("web"))["metadata"]["uid"]
        await cluster.logged("web", "up\n")
        await cluster.stop_kubelet()
        await cluster.exec("web", "rm", "/tmp/x")

        async def has_ended() -> bool:
            ((_, container),) = await cluster.runtime.list_containers(uid)
            return container.state is ContainerState.EXITED

        while not await has_ended():
            await asyncio.sleep(0.05)
        await cluster.start_kubelet()
        pod = await cluster.pod_where("web", lambda s: state(s)["restartCount"] > 0 and state(s)["ready"])
        assert state(pod["status"])["restartCount"] == 1
        assert state(pod["status"])["lastState"]["terminated"]["exitCode"] == 0

    run_story(story)


def test_a_dead_sandbox_is_replaced(run_story):
    async def story(cluster):
        await cluster.create("web")
        first = (await cluster.running("web"))["status"]
        ((_, sandbox),) = await cluster.runtime.list_sandboxes()
        with contextlib.suppress(RuntimeFailure):  # the kubelet detects its end and can remove its network first
            await cluster.runtime.stop_sandbox(sandbox.id)
        second = (await cluster.pod_where("web", lambda s: s["podIP"] != first["podIP"] and state(s)["ready"]))[
            "status"
        ]
        # Its containers end first. If the kubelet checks in between, one attempt in the old sandbox fails.
        assert state(second)["restartCount"] >= 1

    run_story(story)


def test_a_failed_worker_is_replaced_without_effects_on_others(run_story, monkeypatch):
    monkeypatch.setattr(node_workers, "REPLACE_S", 0.1)
    real = pod_actions.PodActions.start_container
    stumbled = []

    async def stumble_once(self, pod, sandbox, action):
        if pod["metadata"]["name"] == "odd" and not stumbled:
            stumbled.append(action)
            raise ZeroDivisionError("nobody foresaw this")
        return await real(self, pod, sandbox, action)

    monkeypatch.setattr(pod_actions.PodActions, "start_container", stumble_once)

    async def story(cluster):
        await cluster.create("even")
        await cluster.create("odd")
        await cluster.running("even")
        await cluster.running("odd")
        assert stumbled
        assert await cluster.event("odd", "FailedSync") == "error syncing pod: nobody foresaw this"

    run_story(story)


def test_containers_survive_a_restart_of_the_runtime(run_story, containerd):
    async def story(cluster):
        await cluster.create("web")
        before = (await cluster.running("web"))["status"]
        await asyncio.to_thread(containerd.restart)
        await cluster.create("later")
        await cluster.running("later")
        assert (await cluster.pod("web"))["status"]["containerStatuses"] == before["containerStatuses"]
        assert await cluster.exec("web", "echo", "alive") == "alive\n"

    run_story(story)
