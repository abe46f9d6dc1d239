"""A cluster moves to upstream's etcd and back, with the commands of the guide. No mistake gives an empty cluster."""

import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from tests.support.programs.ports import free_port
from tests.support.provisioner.clusters.backup import refuse, start_pod
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.guides import Guide


class Upstream:
    """One member on this host, which requires client certificates of its own CA. `network` is an address of the
    machines.
    """

    def __init__(self, cluster: Cluster, network: str) -> None:
        self._folder, address = cluster.file.parent, network.rpartition(".")[0] + ".1"
        self._url, peer = f"https://{address}:{free_port()}", f"http://127.0.0.1:{free_port()}"
        self.variables = {"NAME": "one", "PEER_URL": peer, "INITIAL_CLUSTER": f"one={peer}", "ETCDCTL_API": "3"}
        certificates = [
            {"name": name, "authority": "ca", "common_name": name, "ip_addresses": [address], "usages": usages}
            for name, usages in (("server", ["server", "client"]), ("client", ["client"]))
        ]
        spec = {"authorities": [{"name": "ca", "common_name": "my-etcd"}], "certificates": certificates}
        ensure(self._folder / "etcd", PkiSpec.model_validate(spec), datetime.now(UTC))
        files = {"ca_file": "etcd/ca.crt", "cert_file": "etcd/client.crt", "key_file": "etcd/client.key"}
        self.setting = {"endpoints": [self._url], **files}

    @contextmanager
    def serve(self, data: str) -> Iterator[None]:
        peer = self.variables["PEER_URL"]
        command = [
            *("etcd", "--name=one", f"--data-dir={data}", f"--initial-cluster=one={peer}", "--client-cert-auth"),
            *(f"--listen-client-urls={self._url}", f"--advertise-client-urls={self._url}"),
            *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
            *("--cert-file=etcd/server.crt", "--key-file=etcd/server.key", "--trusted-ca-file=etcd/ca.crt"),
        ]
        log = self._folder / "etcd.log"
        with log.open("w") as output, subprocess.Popen(command, cwd=self._folder, stderr=output) as member:
            try:
                subprocess.run(["sh", "-c", f"until grep -q 'serving client' {log}; do sleep .2; done"], timeout=120)
                yield
            finally:
                member.kill()


def list_marks(cluster: Cluster) -> set[str]:
    return {secret["metadata"]["name"] for secret in cluster.get("secrets")["items"]}


def mark(cluster: Cluster, name: str) -> None:
    cluster.kubectl("create", "secret", "generic", name, "--from-literal=key=value")


def move_out_and_back(cluster: Cluster, network: str) -> None:
    guide, folder, upstream = Guide("external_etcd.md", __file__), cluster.file.parent, Upstream(cluster, network)
    mark(cluster, "first")

    cluster.write(external_etcd=upstream.setting)
    assert "no member of etcd responds" in refuse(cluster, "apply")
    with upstream.serve("empty"):
        assert "it is empty, but the cluster exists" in refuse(cluster, "apply")

    # The move is canceled, and its copy becomes outdated.
    cluster.write(external_etcd=None)
    guide.follow(cluster, "create out.age")
    guide.follow(cluster, "etcdctl", **upstream.variables)
    cluster.apply()
    mark(cluster, "second")
    (folder / "out.age").unlink()
    shutil.rmtree(folder / "out")
    cluster.write(external_etcd=upstream.setting)
    with upstream.serve("etcd-data"):
        assert "the apiservers still write to the previous etcd" in refuse(cluster, "apply")
        guide.follow(cluster, "create out.age")
        assert "writes would be lost" in refuse(cluster, "apply")

    shutil.rmtree(folder / "etcd-data")
    guide.follow(cluster, "etcdctl", **upstream.variables)
    with upstream.serve("etcd-data"):
        guide.follow(cluster, "cluster apply")
        assert cluster.ssh(
            "master-1", "systemctl is-active etcd; ls /var/lib/etcd/before-*/db/data.mdb | wc -l"
        ).split() == [
            "inactive",
            "1",
        ]
        mark(cluster, "third")
        start_pod(cluster, "with-upstream", 91000)
        assert cluster.apply()["changes"] == []
        cluster.write(external_etcd=None)
        assert "kfs cluster restore" in refuse(cluster, "apply")
        guide.follow(cluster, "create back.age")
    guide.follow(cluster, "cluster restore")
    assert list_marks(cluster) >= {"first", "second", "third"} and guide.remaining == []
    start_pod(cluster, "with-ours", 91001)


def test_move_to_upstreams_etcd_and_back(clusters: Clusters, needs: Callable[..., None]) -> None:
    needs("etcd", "etcdctl")
    cluster = clusters.lab(workers=1)
    cluster.apply()
    cluster.file.with_name("backup.pub").write_text(cluster.kfs("backup", "keygen", "backup.key").stdout)
    move_out_and_back(cluster, cluster.values["machine_cidr"])


def test_a_new_cluster_in_upstreams_etcd(clusters: Clusters, tmp_path: Path, needs: Callable[..., None]) -> None:
    needs("etcd")
    machines = clusters.boot()
    cluster = clusters.own(machines)
    upstream = Upstream(cluster, machines.addresses["master-1"])
    cluster.write(external_etcd=upstream.setting)
    with upstream.serve(str(tmp_path / "data")):
        cluster.apply()
        mark(cluster, "first")
    assert cluster.ssh("master-1", "ls /var/lib/etcd/db /etc/systemd/system/etcd.service 2>/dev/null; true") == ""
    with upstream.serve(str(tmp_path / "wiped")):
        assert "it is empty, but the cluster exists" in refuse(cluster, "apply")
