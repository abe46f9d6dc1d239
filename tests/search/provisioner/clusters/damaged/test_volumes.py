"""PostgreSQL with a local volume keeps its committed rows through the removal of its node, and through restores."""

import itertools
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.layout import VOLUMES
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.postgres import ensure_image, load
from tests.support.provisioner.clusters.waiting import wait_until

RESTORE = ("restore", "saved.age", "--yes")


@pytest.fixture(scope="module")
def image() -> Path:
    return ensure_image()


def ask(cluster: Cluster, statement: str) -> str:
    """Returns "" if the database does not respond."""
    return cluster.kubectl("exec", "db-0", "--", "psql", "-qtAc", statement, status=None).strip()


def read_rows(cluster: Cluster) -> set[int]:
    wait_until(lambda: ask(cluster, "select 1"), 400)
    return set(map(int, ask(cluster, "select n from orders").split()))


@contextmanager
def writing(cluster: Cluster, committed: set[int]) -> Iterator[None]:
    ended, numbers = threading.Event(), itertools.count(max(committed) + 1)

    def write() -> None:
        while not ended.wait(2):
            committed.update(map(int, ask(cluster, f"insert into orders values ({next(numbers)}) returning n").split()))

    with ThreadPoolExecutor() as pool:
        written = pool.submit(write)
        try:
            yield
        finally:
            ended.set()
        written.result()


def test_the_rows_survive(clusters: Clusters, image: Path) -> None:
    machines = clusters.boot(workers=2)
    cluster = clusters.own(machines)
    cluster.environment |= {"KFS_BACKUP_PASSPHRASE": "test"}
    cluster.apply()
    load(cluster, image)
    cluster.kubectl("apply", "-f", str(Path(__file__).with_name("postgres.yaml")))
    wait_until(lambda: ask(cluster, "select 1"), 400)
    ask(cluster, "create table orders as select generate_series(1, 50000) as n")
    committed, first = set(range(1, 50001)), cluster.get("pod", "db-0")["spec"]["nodeName"]
    (second,) = {"worker-1", "worker-2"} - {first}

    cluster.write(workers=[machines.listed(second)])
    with writing(cluster, committed):
        assert f"default/data-db-0 has moved from {first} to {second}" in str(cluster.apply("--prune")["notices"])
    assert len(committed) > 50000 and (saved := read_rows(cluster)) >= committed
    assert cluster.get("pod", "db-0")["spec"]["nodeName"] == second
    assert cluster.ssh(first, f"cat {VOLUMES}/.before-*/pvc-*/pg/PG_VERSION") == "15\n", (
        "the source stays on an own machine"
    )
    machines.power_off(first)

    for name in ("live.age", "saved.age"):
        cluster.file.with_name(name).unlink(missing_ok=True)
    assert "from different moments" in cluster.kfs("backup", "create", "live.age", "--volumes").stderr
    assert "different moments" not in cluster.kfs("backup", "create", "saved.age", "--volumes", "--stop-pods").stderr
    assert read_rows(cluster) == saved and ask(cluster, "delete from orders where n < 9 returning n")
    cluster.kfs(*RESTORE)
    assert read_rows(cluster) == saved

    for name in ("master-1", second):
        machines.power_off(name)
    cluster.machines = new = clusters.boot(workers=1)
    ssh = {"user": new.user, "key": str(new.key), "known_hosts": str(new.known_hosts)}
    cluster.write(masters=[new.listed("master-1")], workers=[new.listed("worker-1", name="new")], ssh=ssh)
    new.addresses["new"] = new.addresses["worker-1"]
    assert "[WORKLOADS_MISSING]" in cluster.kfs(*RESTORE, status=1).stderr, "the new machine lacks the image"
    load(cluster, image)
    cluster.apply()
    assert read_rows(cluster) == saved and cluster.get("pod", "db-0")["spec"]["nodeName"] == "new"
