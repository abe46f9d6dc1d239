"""Patroni and a web Deployment serve a client through a reboot of all nodes, an upgrade, a move and a removal.

The client reaches both through node ports, and tries the next node after a failure, as a load balancer does. With
`--capture=no`, the test prints how many requests and writes have failed in each step. No acknowledged row may be lost.
"""

import http.client
import itertools
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from tests.support.applications.application import EXAMPLES
from tests.support.applications.images import save_image
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.load import NODE_PORT, deploy_application
from tests.support.provisioner.clusters.versions import NEXT, using_version
from tests.support.provisioner.clusters.waiting import wait_until

WORKERS = ("worker-1", "worker-2", "worker-3")
DATABASE_PORT = 30432
PASSWORD = "of-this-test"
PAUSE_S = 0.5
TIMEOUT_S = 3


@dataclass
class Tally:
    sent: int = 0
    failed: int = 0
    longest_gap_s: float = 0


class Client:
    def __init__(self, addresses: list[str]) -> None:
        self._addresses = addresses
        self._numbers = itertools.count()
        self.acknowledged: set[int] = set()

    def request(self, address: str) -> bool:
        connection = http.client.HTTPConnection(address, NODE_PORT, timeout=TIMEOUT_S)
        with suppress(OSError, http.client.HTTPException), closing(connection):
            connection.request("GET", "/")
            return connection.getresponse().status == 200
        return False

    def query(self, address: str, statement: str) -> str:
        """Returns "" after a failure."""
        target = f"host={address} port={DATABASE_PORT} user=postgres connect_timeout={TIMEOUT_S}"
        with suppress(subprocess.TimeoutExpired):
            variables = os.environ | {"PGPASSWORD": PASSWORD}
            return run(["psql", target, "-qtAc", statement], status=None, timeout_s=10, env=variables).stdout
        return ""

    def write(self, address: str) -> bool:
        numbers = self.query(address, f"insert into rows values ({next(self._numbers)}) returning number").split()
        self.acknowledged.update(map(int, numbers))
        return bool(numbers)

    def _repeat(self, attempt: Callable[[str], bool], ended: threading.Event) -> Tally:
        tally = Tally()
        addresses = [*self._addresses]
        served_s = time.monotonic()
        while not ended.wait(PAUSE_S):
            tally.sent += 1
            serving = next(filter(attempt, addresses), None)
            tally.longest_gap_s = round(max(tally.longest_gap_s, time.monotonic() - served_s), 1)
            if serving is None:
                tally.failed += 1
            else:
                served_s = time.monotonic()
                addresses.sort(key=lambda address: address != serving)
        return tally

    @contextmanager
    def using_both(self, step: str) -> Iterator[None]:
        ended = threading.Event()
        began_s = time.monotonic()
        with ThreadPoolExecutor() as pool:
            requests = pool.submit(self._repeat, self.request, ended)
            writes = pool.submit(self._repeat, self.write, ended)
            try:
                yield
            finally:
                ended.set()
        print(f"{step} ({time.monotonic() - began_s:.0f} s): web {requests.result()}, database {writes.result()}")
        assert requests.result().failed == 0
        wait_until(lambda: self.write(self._addresses[0]))
        assert self.acknowledged <= {*map(int, self.query(self._addresses[0], "select number from rows").split())}


def deploy_database(cluster: Cluster, directory: Path) -> None:
    save_image("patroni", directory / "patroni.tar")
    for worker in WORKERS:
        with (directory / "patroni.tar").open("rb") as stream:
            subprocess.run(cluster.access(worker).argv("ctr -n k8s.io images import -"), stdin=stream, check=True)
    cluster.kubectl("create", "secret", "generic", "patroni", f"--from-literal=password={PASSWORD}")
    cluster.kubectl("apply", f"--filename={EXAMPLES / 'patroni.yaml'}")
    spec = f'{{"type": "NodePort", "ports": [{{"port": 5432, "nodePort": {DATABASE_PORT}}}]}}'
    cluster.kubectl("patch", "service/patroni", f'--patch={{"spec": {spec}}}')
    cluster.kubectl("rollout", "status", "statefulset/patroni", "--timeout=600s")
    cluster.kubectl("wait", "endpoints/patroni-sync", "--for=create", "--timeout=300s")
    synchronous = "--for=jsonpath={.metadata.annotations.sync_standby}"
    cluster.kubectl("wait", "endpoints/patroni-sync", synchronous, "--timeout=300s")


def find_nodes(cluster: Cluster) -> list[str]:
    return [cluster.get("pod", f"patroni-{number}")["spec"]["nodeName"] for number in range(2)]


def test_no_row_and_no_request_is_lost(clusters: Clusters, needs: Callable[..., None], tmp_path: Path) -> None:
    needs("psql")
    cluster = clusters.lab(workers=len(WORKERS))
    cluster.apply()
    deploy_application(cluster)
    deploy_database(cluster, tmp_path)
    client = Client([cluster.access(name).address for name in ("master-1", *WORKERS[:2])])
    address = cluster.access("master-1").address
    wait_until(lambda: client.query(address, "create table if not exists rows (number int); select 1"))

    assert "patroni" not in cluster.kfs("reboot", "--dry-run").stdout, "its replicas are on two nodes"
    with client.using_both("reboot"):
        cluster.kfs("reboot", "--yes", timeout_s=2400)
    with using_version(cluster, tmp_path / "next", NEXT):
        with client.using_both("upgrade"):
            cluster.apply()
        nodes = find_nodes(cluster)
        number = nodes.index(max(nodes))
        (free,) = {*WORKERS} - {*nodes}
        with client.using_both("move"):
            cluster.kfs("volume", "move", f"data-patroni-{number}", free, "--yes")
        assert find_nodes(cluster)[number] == free
        if "worker-3" not in find_nodes(cluster):
            cluster.kfs("volume", "move", f"data-patroni-{number}", "worker-3", "--yes")
        cluster.write(workers=2)
        with client.using_both("removal"):
            cluster.apply("--prune")
    assert sorted(find_nodes(cluster)) == ["worker-1", "worker-2"]
