"""Databases and a message broker keep their data."""

import json

import pytest

from k8sfromscratch.tools.testing.machines import Machines
from tests.support.applications.application import Application


@pytest.mark.application("patroni")
def test_patroni(app: Application, kfs_machines: Machines) -> None:
    """Keeps all rows of PostgreSQL when the leader's machine loses its power (its own client)."""

    def query(pod: str, sql: str) -> str:
        return app.run(pod, "psql", "host=patroni user=postgres connect_timeout=2", "-Atc", sql, check=False).strip()

    def insert(pod: str, phase: str) -> None:
        app.wait_until(query, pod, f"insert into phases values ('{phase}') on conflict do nothing")

    app.wait_until(query, "patroni-0", "create table if not exists phases (name text primary key)")
    for phase in app.around_restart():
        insert("patroni-0", phase)
    app.wait_for("endpoints/patroni-sync", "jsonpath={.metadata.annotations.sync_standby}")
    roles = app.get("endpoints/patroni-sync")["metadata"]["annotations"]
    standby, worker = roles["sync_standby"], app.get("pod", roles["leader"])["spec"]["nodeName"]
    with kfs_machines.cut_power(worker):
        insert(standby, "failover")
    app.wait_until(lambda: query(standby, "select name from phases order by 1") == "after\nbefore\nfailover")


@pytest.mark.application("rabbitmq")
def test_rabbitmq(app: Application) -> None:
    """Discovers its peer, and passes messages between two nodes (Erlang's HTTP client)."""
    app.run("rabbitmq-0", "amqp-declare-queue", "--durable", "--queue=orders")
    for phase in app.around_restart():
        app.run("rabbitmq-0", "amqp-publish", "--routing-key=orders", f"--body={phase}")
        assert app.run("rabbitmq-1", "amqp-consume", "--queue=orders", "--count=1", "cat") == phase


@pytest.mark.application("redis")
def test_redis(app: Application) -> None:
    """Uses memory that a resize has added, and saves its data on SIGTERM in a restricted pod."""
    resize = {"spec": {"containers": [{"name": "redis", "resources": {"limits": {"memory": "512Mi"}}}]}}
    for phase in app.around_restart():
        app.kubectl("patch", "pod/redis-0", "--subresource=resize", f"--patch={json.dumps(resize)}")
        app.wait_for("pod/redis-0", "jsonpath={.status.containerStatuses[0].resources.limits.memory}=512Mi")
        commands = f"setrange zeros 80000000 x\nbitop not ones zeros\ndel zeros ones\nrpush phases {phase}\n"
        assert app.run("redis-0", "redis-cli", stdin=commands).split()[:2] == ["80000001"] * 2
        app.kubectl("rollout", "restart", "statefulset/redis")
        app.wait_for_workloads()
    assert app.run("redis-0", "redis-cli", "lrange", "phases", "0", "-1").split() == ["before", "after"]
