"""A cluster with the default backups, and with PostgreSQL on a local volume."""

import re
import subprocess
import time

import yaml

from tests.support.applications.images import find_reference, save_image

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
