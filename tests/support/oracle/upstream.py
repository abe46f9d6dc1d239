"""Runs scenarios with upstream's programs, on loopback and on real time.

`KFS_UPSTREAM_BIN` names a folder with the programs. Without it, micromamba installs them from conda-forge into the
cache. etcd must be in PATH.
"""

import asyncio
import json
import os
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.api.registry import SERVICES
from k8sfromscratch.client import Client
from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.component_base.clock import SystemClock
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.provisioning.paths import CACHE_DIR
from tests.support.oracle import metrics
from tests.support.oracle.objects import build
from tests.support.oracle.play import AUTOSCALER_PERIOD_S, EVICTION_RATE, Player, choose_grace_s, run_beside
from tests.support.oracle.results import Result
from tests.support.oracle.trial import Scenario
from tests.support.oracle.world import Space, World
from tests.support.programs import conda
from tests.support.recorded.upstream import run_upstream

VERSION = "1.34.3"
LOG = CACHE_DIR / "upstream-controllers.log"
_GATES = "--feature-gates=DeploymentReplicaSetTerminatingReplicas=true,WatchList=false,SizeBasedListCostEstimate=false"
"""The first is on in the release that we serve. The others need a newer etcd than Debian's."""
_TOKEN = "admin-token"
_START_S = 10.0
"""The controllers start one after another, and nothing reports the end."""
_MANY_WORKERS = ("deployment", "replicaset", "statefulset", "daemonset", "job", "endpoint", "service-endpoint")


def find_programs() -> Path:
    """Returns the folder with kube-apiserver, kube-controller-manager and kube-scheduler. Installs them if needed."""
    if given := os.environ.get("KFS_UPSTREAM_BIN"):
        return Path(given)
    return conda.install(f"kubernetes-server-{VERSION}", f"kubernetes-server={VERSION}")


def run_theirs(scenarios: Sequence[Scenario], parallel: int, timeout_factor: float) -> dict[str, Result]:
    """Starts a new control plane and returns the result of each scenario. `parallel` scenarios run at the same time."""
    programs = find_programs()
    flags = (_GATES, "--service-cluster-ip-range=10.96.0.0/16", "--enable-priority-and-fairness=false")
    with tempfile.TemporaryDirectory(prefix="oracle-") as name:
        folder = Path(name)
        tls = TlsFiles(f"{folder}/certs/apiserver.crt", f"{folder}/certs/apiserver.key")
        with run_upstream(folder, *flags, program=str(programs / "kube-apiserver")) as port:
            url = f"https://127.0.0.1:{port}"
            with _run_controllers(programs, folder, url, tls.cert_file, choose_grace_s(scenarios)):
                return asyncio.run(_play(url, tls, scenarios, parallel, timeout_factor))


@contextmanager
def _run_controllers(programs: Path, folder: Path, url: str, ca_file: str, grace_s: int) -> Iterator[None]:
    kubeconfig = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": url, "certificate-authority": ca_file}}],
        "users": [{"name": "u", "user": {"token": _TOKEN}}],
    }
    (folder / "kubeconfig").write_text(json.dumps(kubeconfig))
    common = [f"--kubeconfig={folder}/kubeconfig", "--leader-elect=false", "--secure-port=0"]
    common += ["--kube-api-qps=500", "--kube-api-burst=500"]
    manager = [
        _GATES,
        f"--root-ca-file={ca_file}",
        f"--service-account-private-key-file={folder}/sa.key",
        f"--flex-volume-plugin-dir={folder}/flex",
        f"--node-monitor-grace-period={grace_s}s",
        f"--node-eviction-rate={EVICTION_RATE}",
        f"--horizontal-pod-autoscaler-sync-period={AUTOSCALER_PERIOD_S}s",
        f"--horizontal-pod-autoscaler-downscale-stabilization={AUTOSCALER_PERIOD_S}s",
        "--pvclaimbinder-sync-period=4s",
        *(f"--concurrent-{name}-syncs=20" for name in _MANY_WORKERS),
    ]
    LOG.parent.mkdir(exist_ok=True)
    with LOG.open("wb") as log:
        commands = ([f"{programs}/kube-controller-manager", *common, *manager], [f"{programs}/kube-scheduler", *common])
        processes = [subprocess.Popen(command, stdout=log, stderr=log) for command in commands]
    try:
        yield
    finally:
        for process in processes:
            process.kill()
            process.wait()


async def _play(
    url: str, tls: TlsFiles, scenarios: Sequence[Scenario], parallel: int, timeout_factor: float
) -> dict[str, Result]:
    client = Client(HttpsTransport(url, tls=client_context(ca_file=tls.cert_file), token=_TOKEN))
    world = World(client, SystemClock(), defaultdict(Space))
    server = await serve(metrics.create_handler(world.spaces, world.clock), host="127.0.0.1", port=0, tls=tls)

    async def play() -> dict[str, Result]:
        if any(each.name.startswith("hpa-") for each in scenarios):  # another API costs the apiserver much time
            await _register_metrics(client, server.port)
        async with asyncio.timeout(600):
            while not 0 < world.idle_since_s < float("inf"):
                await asyncio.sleep(1)
        await asyncio.sleep(_START_S)
        return await Player(world, parallel, timeout_factor).play_all(scenarios)

    try:
        return await run_beside(
            play(),
            world.watch(has_events=any(each.has_events for each in scenarios)),
            world.measure_idleness(),
            world.kubelet.send_heartbeats(choose_grace_s(scenarios) / 5),
        )
    finally:
        await client.close()
        await server.close(0)


async def _register_metrics(client: Client, port: int) -> None:
    service = build("svc", "metrics", spec={"type": "ExternalName", "externalName": "localhost"})
    await client.create(SERVICES, service, namespace="kube-system")
    await metrics.register(client, {"namespace": "kube-system", "name": "metrics", "port": port})
