"""PostgreSQL on a local volume, from an image that exists only because a user has imported it with `ctr`."""

import subprocess
from pathlib import Path

from tests.support.applications.images import find_reference, save_image
from tests.support.provisioner.clusters.fixtures import Cluster

ROWS = 1000
MANIFEST = f"""
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: db}}
spec:
  selector: {{matchLabels: {{app: db}}}}
  template:
    metadata: {{labels: {{app: db}}}}
    spec:
      securityContext: {{runAsUser: 999, fsGroup: 999}}
      containers:
      - name: db
        image: {find_reference("patroni")}
        imagePullPolicy: Never
        command: [sh, -c, '[ -d $PGDATA ] || initdb; chmod 700 $PGDATA; exec postgres -k /tmp']
        env: [{{name: PGDATA, value: /data/db}}, {{name: PGHOST, value: /tmp}}, {{name: PGDATABASE, value: postgres}}]
        readinessProbe: {{exec: {{command: [pg_isready]}}, periodSeconds: 2, timeoutSeconds: 10}}
        volumeMounts: [{{name: data, mountPath: /data}}]
  volumeClaimTemplates:
  - {{metadata: {{name: data}}, spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}}}
"""


def deploy(cluster: Cluster, node: str, directory: Path) -> None:
    archive = directory / "database.tar"
    save_image("patroni", archive)
    with archive.open("rb") as stream:
        subprocess.run(cluster.access(node).argv("ctr --namespace k8s.io images import -"), stdin=stream, check=True)
    cluster.kubectl("apply", "--filename=-", stdin=MANIFEST)
    query(cluster, "create table rows (phase text, number int)")


def query(cluster: Cluster, sql: str) -> str:
    cluster.kubectl("wait", "--for=create", "pod/db-0", "--timeout=600s")
    cluster.kubectl("wait", "--for=condition=Ready", "pod/db-0", "--timeout=600s")
    return cluster.kubectl("exec", "db-0", "--", "psql", "-Atc", sql)


def write_and_replace(cluster: Cluster, phase: str) -> None:
    """The new pod needs the image and the volume again."""
    query(cluster, f"insert into rows select '{phase}', generate_series(1, {ROWS})")
    cluster.kubectl("delete", "pod", "db-0")
    query(cluster, "select")


def count_rows(cluster: Cluster) -> dict[str, int]:
    """Returns the number of rows of each phase."""
    lines = query(cluster, "select phase, count(*) from rows group by phase").split()
    return {phase: int(count) for phase, count in (line.split("|") for line in lines)}
