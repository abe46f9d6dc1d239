"""With default settings, PostgreSQL's data survive a machine that leaves, a wrong command and a lost machine."""

import re

import pytest

from tests.support.provisioner.clusters.database_cluster import Shop
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.support.provisioner.clusters.waiting import wait_until

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(scope="module")
def shop(clusters, tmp_path_factory):
    return Shop(clusters, tmp_path_factory.mktemp("shop"))


def test_the_copies_outlast_the_machine_that_has_stored_them(shop):
    cluster = shop.cluster
    rows = shop.transact()
    cluster.ssh("master-1", "systemctl stop kfs-backup-agent.socket")  # so worker-2 gets them
    shop.back_up()
    cluster.ssh("master-1", "systemctl start kfs-backup-agent.socket")
    shop.transact()
    workers = cluster.values["workers"]
    cluster.write(workers=workers[:1])
    assert "that worker-2 has stored are now on master-1" in str(cluster.apply("--prune")["notices"])
    shop.restore("--claim=shop/data-db-0")
    assert shop.verify("db") == rows

    cluster.write(workers=workers)
    cluster.apply()
    cluster.ssh("master-1", "systemctl stop kfs-backup.timer")
    shop.load_image(shop.machines)


def test_a_deleted_namespace_returns_with_all_rows(shop):
    shop.back_up()
    rows = shop.transact()
    shop.cluster.kubectl("delete", "namespace", "shop")
    shop.restore("--namespace=shop")
    assert shop.verify("db") == rows


def test_the_database_follows_its_restored_claim_if_its_machine_returns(shop):
    rows = shop.transact()
    shop.back_up()
    shop.transact()
    shop.machines.power_off("worker-1")
    shop.restore("--claim=shop/data-db-0")
    shop.machines.start("worker-1")
    wait_until(lambda: shop.kubectl("get", "pods", "--field-selector=spec.nodeName=worker-2", "--output=name"), 600)
    assert shop.verify("db") == rows


def test_the_database_of_a_lost_machine_returns_on_another_one(shop):
    cluster = shop.cluster
    rows = shop.transact()
    shop.back_up()
    shop.transact()
    shop.machines.power_off("worker-2")
    cluster.write(workers=[shop.machines.listed("worker-1")])
    refused = cluster.kfs("apply", "--prune", status=1)
    assert re.search(
        r"its backup is \d+ \w+ old.*kfs cluster restore --claim shop/data-db-0", refused.stdout + refused.stderr
    )
    shop.restore("--claim=shop/data-db-0")
    cluster.apply("--prune")
    assert shop.verify("db") == rows
