"""With default settings, PostgreSQL's data survive a full disk, backups under load and the loss of all machines.

`tests/release/user_data` has the two most common losses.
"""

import json
import random
import re
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support import seeds
from tests.support.provisioner.clusters.backup import S3_SECRET, serve_bucket
from tests.support.provisioner.clusters.database_cluster import Shop
from tests.support.provisioner.clusters.waiting import let_pass, wait_until

pytestmark = pytest.mark.timeout(3600)

BACKUPS = 20


@pytest.fixture(scope="module")
def shop(clusters, tmp_path_factory):
    return Shop(clusters, tmp_path_factory.mktemp("shop"))


def test_overcommitted_volumes_fill_the_disk_and_damage_nothing(shop):
    shop.start_load()
    shop.cluster.kubectl("cordon", "worker-2")
    shop.start("greedy")
    shop.cluster.kubectl("uncordon", "worker-2")
    printed = shop.execute("greedy", "dd if=/dev/zero of=/data/filler bs=1M 2>&1; true")
    print(printed)
    assert "No space left on device" in printed
    assert int(re.search(r"(\d+) bytes", printed)[1]) > 4 * 2**30
    shop.stop_load()
    assert shop.transact() > 50
    shop.back_up()
    conditions = {each["type"]: each["status"] for each in shop.cluster.get("node", "worker-1")["status"]["conditions"]}
    assert conditions["DiskPressure"] == "False"
    assert shop.cluster.get("pod", "db-0", "--namespace=shop")["status"]["containerStatuses"][0]["restartCount"] == 0
    shop.kubectl("delete", "statefulset/greedy", "pvc/data-greedy-0")
    wait_until(lambda: int(shop.cluster.ssh("worker-1", "df --output=pcent /").strip("Use%\n ")) < 70)


def test_a_pause_ends_after_its_agent_is_killed(shop):
    script = "from k8sfromscratch.volume_store.moments import pause_pods; import os, sys\nwith pause_pods(sys.argv[1:], 3): os.kill(os.getpid(), 9)"
    volume = shop.cluster.get("pvc", "data-db-0", "--namespace=shop")["spec"]["volumeName"]
    frozen = (
        "cat $(find /sys/fs/cgroup -name freezer.state -o -name cgroup.events) | grep -cxE 'FROZEN|frozen 1' || true"
    )
    assert int(shop.cluster.ssh("worker-1", f"/opt/k8sfromscratch/bin/python -c '{script}' {volume}; {frozen}"))
    wait_until(lambda: not int(shop.cluster.ssh("worker-1", frozen)), 30)
    shop.transact()


def test_each_backup_under_load_restores_a_consistent_database(shop):
    draw = random.Random(seeds.list_seeds(1)[0])
    shop.start_load()
    for _ in range(BACKUPS):
        let_pass(draw.uniform(0, 2))
        shop.back_up()
    shop.stop_load()
    checked = shop.cluster.kfs("check", status=1)  # the timer is stopped
    assert re.search(r"shop/data-db-0: \d+ \w+ old, on (master-1|worker-2)", checked.stdout)
    listed = shop.cluster.kfs("backup", "list")
    times = re.findall(r"_(\d{8}T\d{6}Z)_", listed.stdout + listed.stderr)[-BACKUPS:]
    counts = []
    for moment in times:
        shop.restore("--claim=shop/data-db-0", "--as=data-copy-0", f"--at={moment}")
        shop.start("copy")
        counts.append(shop.verify("copy"))
        shop.kubectl("delete", "statefulset/copy", "pvc/data-copy-0")
        wait_until(lambda: "data-copy-0" not in shop.kubectl("get", "pv"))
        shop.cluster.kfs("volume", "erase", "shop/data-copy-0", "--yes")
    assert len({*counts}) == BACKUPS
    assert counts == sorted(counts)


def test_a_bucket_and_the_key_bring_everything_back(shop, clusters, tmp_path):
    cluster = shop.cluster
    credentials = tmp_path / "credentials"
    credentials.write_text(f"aws_access_key_id = cluster\naws_secret_access_key = {S3_SECRET}\n")
    key = shutil.copy(shop.key, tmp_path)
    new = clusters.boot(workers=1)
    with serve_bucket(re.sub(r"\d+$", "1", new.addresses["master-1"]), tmp_path / "minio") as endpoint:
        s3 = {"endpoint": endpoint, "credentials_file": str(credentials)}
        cluster.write(backups=cluster.values["backups"] | {"destination": "s3://backups/shop", "s3": s3})
        cluster.apply()
        rows = shop.transact()
        shop.back_up()
        assert not cluster.ssh("worker-2", f"grep -rl {S3_SECRET} /etc /var/lib/k8sfromscratch/backup* || true")
        shop.machines.remove()
        shutil.rmtree(cluster.environment["KFS_STATE_DIR"])

        cluster.machines = new
        ssh = {"user": new.user, "key": str(new.key), "known_hosts": str(new.known_hosts)}
        cluster.write(masters=[new.listed("master-1")], workers=[new.listed("worker-1")], ssh=ssh)
        with ThreadPoolExecutor() as pool:  # it stands for a registry
            loaded = pool.submit(shop.load_image, new)
            shop.restore(f"--identity={key}")
            loaded.result()
        assert shop.verify("db") == rows
        shop.back_up()
        assert json.loads(cluster.kfs("check", "--json").stdout)["succeeded"]
