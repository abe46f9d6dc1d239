"""With default settings, PostgreSQL's data survive a wrong command, a full disk, a lost machine and the loss of all."""

import json
import random
import re
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from tests.support import seeds
from tests.support.applications.images import find_reference, save_image
from tests.support.provisioner.clusters.backup import S3_SECRET, serve_bucket
from tests.support.provisioner.clusters.waiting import let_pass, wait_until

pytestmark = pytest.mark.timeout(3600)

BACKUPS = 20
IMPORT = "until systemctl --quiet is-active kubelet; do sleep 1; done; ctr -n k8s.io images import -"
DATABASE = f"""
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: NAME}}
spec:
  selector: {{matchLabels: {{app: NAME}}}}
  template:
    metadata: {{labels: {{app: NAME}}}}
    spec:
      securityContext: {{runAsUser: 999, fsGroup: 999}}
      terminationGracePeriodSeconds: 1
      containers:
      - name: db
        image: {find_reference("patroni")}
        imagePullPolicy: Never
        command: [sh, -c, '[ -d $PGDATA ] || initdb; chmod 700 $PGDATA; postgres -k /tmp & wait $!']
        env: [{{name: PGDATA, value: /data/db}}, {{name: PGHOST, value: /tmp}}, {{name: PGDATABASE, value: postgres}}]
        readinessProbe: {{exec: {{command: [pg_isready]}}, periodSeconds: 1, timeoutSeconds: 10}}
        volumeMounts: [{{name: data, mountPath: /data}}]
  volumeClaimTemplates:
  - {{metadata: {{name: data}}, spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 8Gi}}}}}}}}
"""
SUMS = (
    "select count(*), coalesce(sum(delta), 0), (select sum(abalance) from pgbench_accounts),"
    " (select sum(tbalance) from pgbench_tellers), (select sum(bbalance) from pgbench_branches) from pgbench_history"
)


class Shop:
    """A cluster from `init` on three machines, with a database on worker-1."""

    def __init__(self, clusters, folder):
        self.image = folder / "database.tar"
        save_image("patroni", self.image)
        self.machines = clusters.boot(workers=2)
        self.cluster = cluster = clusters.own(self.machines)
        addresses = ",".join(self.machines.addresses[name] for name in ("worker-1", "worker-2"))
        printed = cluster.kfs(
            "init",
            "--force",
            f"--name={cluster.name}",
            "--masters",
            self.machines.addresses["master-1"],
            "--workers",
            addresses,
        ).stdout
        self.key = re.search(r"\S+\.key", printed)[0]
        cluster.write(backups=yaml.safe_load(cluster.file.read_text())["backups"])
        cluster.apply()
        cluster.ssh("master-1", "systemctl stop kfs-backup.timer")
        self.load_image(self.machines)
        cluster.kubectl("create", "namespace", "shop")
        cluster.kubectl("cordon", "worker-2")
        self.start("db")
        cluster.kubectl("uncordon", "worker-2")
        self.execute("db", "pgbench --initialize --quiet")

    def load_image(self, machines):
        for name in (name for name in machines.addresses if name.startswith("worker")):
            with self.image.open("rb") as stream:
                subprocess.run(machines.access(name).argv(IMPORT), stdin=stream, check=True, timeout=600)

    def kubectl(self, *words, **options):
        return self.cluster.kubectl("--namespace=shop", *words, **options)

    def start(self, name):
        self.kubectl("apply", "--filename=-", stdin=DATABASE.replace("NAME", name))
        self.wait(name)

    def wait(self, name):
        self.kubectl("wait", "--for=create", f"pod/{name}-0", "--timeout=600s")
        self.kubectl("wait", "--for=condition=Ready", f"pod/{name}-0", "--timeout=600s")

    def execute(self, name, command):
        return self.kubectl("exec", f"{name}-0", "--", "sh", "-c", command)

    def start_load(self):
        self.execute("db", "pgbench --no-vacuum --client=2 --rate=100 --time=3000 >/dev/null 2>&1 & echo $! >/tmp/load")

    def stop_load(self):
        self.execute("db", "kill $(cat /tmp/load)")

    def verify(self, name):
        """Returns the number of transactions."""
        self.wait(name)
        self.execute(name, "pg_amcheck --install-missing --heapallindexed --table='pgbench*'")
        count, *sums = self.execute(name, f"psql -Atc '{SUMS}'").strip().split("|")
        assert len({*sums}) == 1
        return int(count)

    def transact(self):
        self.execute("db", "pgbench --no-vacuum --transactions=50")
        return self.verify("db")

    def back_up(self):
        self.cluster.ssh("master-1", "systemctl start kfs-backup || ! journalctl -u kfs-backup -n 30 >&2")

    def restore(self, *words):
        began_s = time.monotonic()
        self.cluster.kfs("restore", "--yes", *words)
        print(f"restore {' '.join(words)}: {time.monotonic() - began_s:.1f} s")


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


def test_a_deleted_namespace_returns_with_all_rows(shop):
    shop.back_up()
    rows = shop.transact()
    shop.cluster.kubectl("delete", "namespace", "shop")
    shop.restore("--namespace=shop")
    assert shop.verify("db") == rows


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


def test_the_database_of_a_lost_machine_returns_on_another_one(shop):
    cluster = shop.cluster
    rows = shop.transact()
    shop.back_up()
    shop.transact()
    shop.machines.power_off("worker-1")
    cluster.write(workers=[shop.machines.listed("worker-2")])
    refused = cluster.kfs("apply", "--prune", status=1)
    assert re.search(
        r"its backup is \d+ \w+ old.*kfs cluster restore --claim shop/data-db-0", refused.stdout + refused.stderr
    )
    shop.restore("--claim=shop/data-db-0")
    cluster.apply("--prune")
    assert shop.verify("db") == rows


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
