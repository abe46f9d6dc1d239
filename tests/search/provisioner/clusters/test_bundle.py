"""Follows docs/howto/clusters/no_internet.md: a cluster is created while neither the host nor the machines have an uplink.

The host is a network namespace on the machines' bridge without a default route. It has an empty cache, and its user has
no privileges.
"""

import json
import re
import shutil
import sys
from collections.abc import Iterator
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.layout import CTR
from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.programs import clients
from tests.support.programs.chart_repository import VERSIONS, serve_charts
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.pods import run_pod
from tests.support.runtimes.image_registry import serve_image_in_thread

PAGE = ROOT / "docs/howto/clusters/no_internet.md"
NO_UPLINK = "ip route replace default dev host0; : >/etc/resolv.conf; rm -rf /var/lib/apt/lists/*"
NOBODY = ("unshare", "--map-user=65534", "--map-group=65534")


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    cluster = clusters.own(clusters.boot(workers=1, release="trixie"), registry=True)
    for name in cluster.machines.addresses:
        cluster.ssh(name, f"{NO_UPLINK}; ! apt-get -o Acquire::Retries=0 --error-on=any update")
    return cluster


@pytest.fixture(scope="module")
def isolated(cluster: Cluster) -> Iterator[list[str]]:
    """The words that run a program on the host without an uplink."""
    name, address = f"{cluster.name}-h", cluster.machines.addresses["master-1"]
    bridge = json.loads(run(["ip", "-json", "route", "get", address]).stdout)[0]["dev"]
    cache = cluster.file.with_name("cache")
    run(["ip", "netns", "add", name])
    try:
        for command in (
            f"link add {name} master {bridge} up type veth peer name eth0 netns {name}",
            f"-n {name} address add {IPv4Address(address) + 200}/24 dev eth0",
            f"-n {name} link set eth0 up",
            f"-n {name} link set lo up",
        ):
            run(["ip", *command.split()])
        yield ["ip", "netns", "exec", name, *NOBODY, "env", f"KFS_CACHE_DIR={cache}"]
    finally:
        run(["ip", "netns", "delete", name])
        shutil.rmtree(cache, ignore_errors=True)


def write_application(file: Path) -> None:
    """Writes busybox's archive under another name, as `docker save` would write the user's image."""
    content = build.ensure().image("busybox").archive.read_bytes()
    file.write_bytes(content.replace(b"docker.io/library/busybox:latest", b"registry.example.org/shop/app:10"))


def write_with_servers(cluster: Cluster, command: str, environment: dict[str, str]) -> None:
    """Writes the bundle while a chart, a manifest and its image can be downloaded."""
    directory, image = cluster.file.parent, build.ensure().image("busybox")
    with serve_image_in_thread(image.archive) as registry:
        (registries := directory / "registries.conf").write_text(f'[[registry]]\nlocation="{registry}"\ninsecure=true')
        # skopeo 1.9 has no variable for this file.
        (directory / "skopeo").write_text(f'#!/bin/sh\nexec /usr/bin/skopeo --registries-conf={registries} "$@"\n')
        (directory / "skopeo").chmod(0o755)
        names = {"tag": f"{registry}/a:1", "digest": f"{registry}/b:1@{image.digest}"}
        containers = [{"name": name, "image": each, "command": ["true"]} for name, each in names.items()]
        spec = {"template": {"spec": {"restartPolicy": "Never", "containers": containers}}}
        job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "named"}, "spec": spec}
        with serve_charts(directory) as url:
            (directory / "served/job.json").write_text(json.dumps(job))
            chart = {"chart": "shop", "repository": url, "version": VERSIONS[0], "release": "shop"}
            cluster.write(manifests=[chart, {"path": f"{url}/job.json", "wait": True}])
            variables = environment | {"PATH": f"{directory}:{environment['PATH']}"}
            run([*NOBODY, "sh", "-ec", command], cwd=directory, env=variables)


def test_a_cluster_is_created_from_a_bundle(cluster: Cluster, isolated: list[str]) -> None:
    directory = cluster.file.parent
    environment = cluster.environment | {"PATH": f"{Path(sys.executable).parent}:{cluster.environment['PATH']}"}
    write, apply = re.findall(r"^```sh\n(.+?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    write_application(directory / "app.tar")
    environment["PATH"] += "".join(f":{clients.ensure(name).parent}" for name in ("kubectl", "helm"))
    write_with_servers(cluster, write, environment)
    run([*isolated, "sh", "-ec", apply], cwd=directory, env=environment)

    assert cluster.get("configmap/shop")["data"] == {"version": VERSIONS[0]}
    assert cluster.get("job/named")["status"]["succeeded"] == 1
    assert "library/busybox" not in cluster.ssh("worker-1", f"{CTR} images list")
    ask = "nslookup kubernetes.default.svc.cluster.local"
    assert "10.96.0.1" in run_pod(cluster, "app", "worker-1", ask, "--image=registry.example.org/shop/app:10")
    cluster.ssh("master-1", "systemctl is-active docker-registry")

    cluster.write(bundle="cluster.bundle")
    again = run([*isolated, *cluster.build_command("apply", "--json")], cwd=directory, env=environment)
    assert json.loads(again.stdout)["changes"] == []
