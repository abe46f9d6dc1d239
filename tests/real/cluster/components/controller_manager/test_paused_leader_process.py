"""Two real controller managers: the leader is paused (SIGSTOP) during a rollout, and continues after the other one
leads.

When it is paused, it waits for two responses: to the creation of a pod, and to the renewal of its lease. Both arrive
during the pause.

The pause lasts until the other manager leads. With KFS_PAUSES_S=20,65,300 (`make soak`), it lasts at least this
long, with the default times of the lease. Only after more than a minute do requests exceed their timeout, too.
"""

import asyncio
import logging
import os
import signal
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.api.registry import DEPLOYMENTS, PODS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.checks.pod_counter import PodCounter

log = logging.getLogger(__name__)

PAUSES_S = [float(word) for word in os.environ.get("KFS_PAUSES_S", "0").split(",")]
QUICK_LEASE = (
    "--leader-elect-lease-duration=12s",
    "--leader-elect-renew-deadline=10s",
    "--leader-elect-retry-period=500ms",
)
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
REPLICAS, SURGE = 6, 2
WAIT_S = 60.0
CREATE_POD = ("POST", PODS.path("default"))
CONTROLLERS = "deployment-controller,replicaset-controller,serviceaccount-controller"

Sent = list[tuple[str, str]]
"""Method and path of one manager's requests, in the order of their arrival."""


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(WAIT_S):
        while not condition():
            await asyncio.sleep(0.02)


@asynccontextmanager
async def manager(
    folder: Path,
    apiserver: ApiServer,
    name: str,
    words: tuple[str, ...],
    arrived: Callable[[Request], Awaitable[None]] | None = None,
) -> AsyncIterator[tuple[asyncio.subprocess.Process, Sent]]:
    """Each manager uses a separate port of the apiserver, so that its requests can be identified."""
    sent: Sent = []

    async def note(request: Request) -> Response | Upgrade:
        sent.append((request.method, request.path))
        if arrived is not None:
            await arrived(request)
        request.direct_user = LOOPBACK
        return await apiserver.handle(request)

    server = await serve(note, host="127.0.0.1", port=0)
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": {"server": f"http://127.0.0.1:{server.port}"}}],
    }
    (folder / name).write_text(yaml.safe_dump(config))
    command = (
        "-m",
        "k8sfromscratch.components.controller_manager",
        f"--kubeconfig={folder / name}",
        f"--controllers={CONTROLLERS}",
        "--secure-port=0",
    )
    process = await asyncio.create_subprocess_exec(sys.executable, *command, *words, stderr=asyncio.subprocess.PIPE)
    try:
        yield process, sent
    finally:
        if process.returncode is None:
            process.send_signal(signal.SIGCONT)
            process.terminate()
        await process.communicate()
        await server.close(0.1)


def pause_between_turns(process: asyncio.subprocess.Process) -> None:
    """Pauses a process when its event loop waits. No fence can hold back the writes of a turn that has begun.

    It blocks the apiserver meanwhile, so that no response starts another turn.
    """
    status, deadline_s = Path(f"/proc/{process.pid}/status"), time.monotonic() + WAIT_S
    while "State:\tS" not in status.read_text():
        assert time.monotonic() < deadline_s, "the manager never waits"
    process.send_signal(signal.SIGSTOP)


def leads(sent: Sent) -> bool:
    """Returns whether the manager renews the lease, which only the leader does."""
    return any(method != "GET" and path.startswith(LEASES) for method, path in sent)


@pytest.mark.parametrize("pause_s", PAUSES_S)
def test_a_paused_leader_writes_nothing_after_it_lost_the_lease(tmp_path: Path, pause_s: float) -> None:
    words = () if pause_s else QUICK_LEASE
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "c", "image": "app"}]}}
    spec = {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": spec,
    }

    async def main() -> None:
        env, pods = Env(), PodCounter()
        storage = LocalStorage.memory(env)
        apiserver = ApiServer(storage, env, ApiServerOptions())
        await apiserver.start()
        counting = asyncio.ensure_future(pods.run(storage))
        client = Client(DirectTransport(apiserver.handle, LOOPBACK))
        creating, stopped = asyncio.Event(), asyncio.Event()

        async def stop_when_both_wait(request: Request) -> None:
            if (request.method, request.path) == CREATE_POD:
                creating.set()
                await stopped.wait()
            elif creating.is_set() and request.path.startswith(LEASES) and not stopped.is_set():
                pause_between_turns(first)
                stopped.set()

        async with manager(tmp_path, apiserver, "first", words, stop_when_both_wait) as (first, of_first):
            await until(lambda: leads(of_first))
            async with manager(tmp_path, apiserver, "second", words) as (_, of_second):
                await until(lambda: of_second)
                await client.create(DEPLOYMENTS, deployment)
                async with asyncio.timeout(WAIT_S):
                    await stopped.wait()
                await asyncio.sleep(pause_s)
                await until(lambda: leads(of_second))
                await until(
                    lambda: apiserver.view.get(DEPLOYMENTS, "web", "default")["status"].get("replicas") == REPLICAS
                )
                arrived = len(of_first)
                first.send_signal(signal.SIGCONT)
                async with asyncio.timeout(WAIT_S):
                    _, said = await first.communicate()
                assert first.returncode == 1 and b"was taken over by" in said.splitlines()[-1], said.decode()
                writes = [(method, path) for method, path in of_first[arrived:] if method != "GET"]
                log.info(
                    "pause of %s s: %d writes after it, at most %d pods at a time", pause_s, len(writes), pods.most
                )
                assert not writes
                assert REPLICAS <= pods.most <= REPLICAS + SURGE
        counting.cancel()
        await asyncio.wait([counting])
        await apiserver.stop()

    asyncio.run(main())
