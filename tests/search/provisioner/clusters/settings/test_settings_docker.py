"""A cluster whose pods run on Docker, behind an HTTP proxy, with a chart from a repository."""

import json
import threading
from http.server import ThreadingHTTPServer
from ipaddress import IPv4Address
from pathlib import Path

from tests.support.programs.chart_repository import VERSIONS, serve_charts
from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.settings import PASSWORD, Proxy
from tests.support.provisioner.clusters.waiting import wait_until


def test_docker_pulls_through_the_proxy_and_a_chart_comes_from_a_repository(clusters: Clusters, tmp_path: Path) -> None:
    machines = clusters.boot(LAB_RUNTIME="docker")
    gateway = str(IPv4Address(machines.addresses["master-1"]) - 10)
    with ThreadingHTTPServer((gateway, 3128), Proxy) as proxy, serve_charts(tmp_path) as repository:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        cluster = clusters.own(
            machines,
            runtime="docker",
            timeout_factor=3,
            addons={"ingress": False, "gateway_api": False},
            http_proxy=f"http://user:{PASSWORD}@{gateway}:3128",
            manifests=[{"chart": "shop", "release": "shop", "repository": repository, "version": VERSIONS[0]}],
        )
        cluster.apply()
        assert cluster.get("configmap", "shop")["data"] == {"version": VERSIONS[0]}
        assert "docker" in cluster.get("node", "master-1")["status"]["nodeInfo"]["containerRuntimeVersion"]
        placed = json.dumps({"spec": {"nodeName": "master-1"}})
        cluster.kubectl("run", "outside", "--image=docker.kfs.test/app:1", f"--overrides={placed}")
        wait_until(lambda: "CONNECT docker.kfs.test:443" in Proxy.requests)
        proxy.shutdown()
