"""cert-manager, MetalLB, prometheus-operator and fluentd do their jobs, one after the other on the same lab."""

import json
import socket
import ssl
from collections.abc import Iterator
from ipaddress import IPv4Network
from pathlib import Path

import pytest
import yaml
from cryptography import x509

from tests.support.applications.application import try_request
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.waiting import wait_until
from tests.support.provisioner.lab.workloads import service, web
from tests.support.published import Published, read_block

HERE = Path(__file__).parent
HOST = "shop.default.svc.cluster.local"
"""A Service of the type ExternalName leads from this name to the ingress controller."""


@pytest.fixture(scope="module")
def lab(clusters: Clusters, published: Published) -> Cluster:
    cluster = clusters.lab(workers=2, **published.registries)
    cluster.apply("--prune")
    cluster.kubectl("apply", "--filename=-", stdin=yaml.safe_dump_all([web("web", replicas=2), service("web")]))
    return cluster


@pytest.fixture
def cluster(lab: Cluster) -> Iterator[Cluster]:
    """pytest shows the output if the test has failed."""
    yield lab
    print(lab.kubectl("get", "pods", "--all-namespaces"), lab.kubectl("events", "--all-namespaces", "--types=Warning"))


def write(cluster: Cluster, name: str, *objects: dict) -> str:
    cluster.file.with_name(name).write_text(yaml.safe_dump_all(objects))
    return name


def find_address(cluster: Cluster, name: str) -> str:
    cluster.kubectl("wait", name, "--for=jsonpath={.status.loadBalancer.ingress[0].ip}", "--timeout=180s")
    return cluster.get(name)["status"]["loadBalancer"]["ingress"][0]["ip"]


def read_certificate(address: str) -> x509.Certificate:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection((address, 443), 30), server_hostname=HOST) as connection:
        return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True))


def test_cert_manager_issues_and_renews_the_certificate_of_an_ingress(cluster: Cluster, published: Published) -> None:
    key, certificate = cluster.file.with_name("acme.key"), cluster.file.with_name("acme.crt")
    run(["openssl", "req", "-x509", "-nodes", "-subj", "/CN=acme", "-keyout", str(key), "-out", str(certificate)])
    secret = {"tls.crt": certificate.read_text(), "tls.key": key.read_text()}
    write(
        cluster, "tls.yaml", {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "acme"}, "stringData": secret}
    )
    issuer = yaml.safe_load(read_block("ingress.md", "Certificates from cert-manager", 1))
    issuer["spec"]["acme"] |= {"server": "https://acme.default.svc.cluster.local:14000/dir", "skipTLSVerify": True}
    write(cluster, "issuer.yaml", issuer)
    settings = published.read_settings("ingress.md", "Certificates from cert-manager")
    cluster.write(manifests=["tls.yaml", str(HERE / "acme.yaml"), *settings["manifests"]])
    cluster.apply("--prune")

    annotations = ("--annotation=cert-manager.io/cluster-issuer=acme", "--annotation=cert-manager.io/renew-before=5m")
    cluster.kubectl("create", "ingress", "shop", f"--rule={HOST}/*=web:80,tls=shop", *annotations)
    address = find_address(cluster, "ingress/shop")
    cluster.kubectl("wait", "certificate/shop", "--for=condition=Ready", "--timeout=300s")
    wait_until(lambda: "Pebble" in read_certificate(address).issuer.rfc4514_string())
    first = read_certificate(address)
    wait_until(lambda: read_certificate(address).not_valid_after_utc > first.not_valid_after_utc, 300)
    assert "Pebble" in read_certificate(address).issuer.rfc4514_string()
    cluster.kubectl("delete", "ingress", "shop")


def test_prometheus_operator_scrapes_the_target_of_a_service_monitor(cluster: Cluster, published: Published) -> None:
    operator = {"path": str(published.folder / "prometheus-operator.yaml"), "wait": True}
    cluster.write(manifests=[operator, str(HERE / "prometheus.yaml")])
    cluster.apply("--prune")
    path = "/api/v1/namespaces/default/services/prometheus-operated:9090/proxy/api/v1/query?query=up"

    def list_values() -> list[str]:
        answer = cluster.kubectl("get", f"--raw={path}", status=None)
        return [sample["value"][1] for sample in json.loads(answer)["data"]["result"]] if answer else []

    wait_until(lambda: list_values() == ["1"], 300)
    cluster.kubectl("wait", "prometheus/main", "--for=condition=Available", "--timeout=120s")


def test_fluentd_collects_logs_with_the_labels_of_their_pods(cluster: Cluster, published: Published) -> None:
    """The variables are those that its README names for containerd."""
    collector = yaml.safe_load((published.folder / "fluentd-daemonset-forward.yaml").read_text())
    pod = collector["spec"]["template"]["spec"]
    pod["serviceAccountName"] = "fluentd"
    variables = {"FLUENT_FORWARD_HOST": "logs.default", "FLUENT_FORWARD_FLUSH_INTERVAL": "2s"}
    variables |= {"FLUENT_CONTAINER_TAIL_PARSER_TYPE": "cri", "FLUENT_CONTAINER_TAIL_PARSER_TIME_FORMAT": "%FT%T.%N%:z"}
    kept = [variable for variable in pod["containers"][0]["env"] if variable["name"] not in variables]
    pod["containers"][0]["env"] = [*kept, *({"name": name, "value": value} for name, value in variables.items())]
    cluster.write(
        manifests=[{"path": str(HERE / "fluentd.yaml"), "wait": True}, write(cluster, "agent.yaml", collector)]
    )
    cluster.apply("--prune")
    write_lines = ("--", "sh", "-c", "while echo hello; do sleep 1; done")
    cluster.kubectl("run", "writer", "--image=busybox", "--image-pull-policy=Never", "--labels=team=red", *write_lines)

    def list_records() -> list[dict]:
        return [
            json.loads(line) for line in cluster.kubectl("logs", "deployment/fluentd").splitlines() if line[0] == "{"
        ]

    wait_until(list_records, 300)
    record = list_records()[0]
    assert (record["message"], record["kubernetes"]["labels"]) == ("hello", {"team": "red"})
    assert record["kubernetes"]["namespace_labels"] == {"kubernetes.io/metadata.name": "default"}
    pods = cluster.get("pods", "--namespace=kube-system", "--selector=k8s-app=fluentd-logging")["items"]
    assert [pod["status"]["containerStatuses"][0]["restartCount"] for pod in pods] == [0, 0, 0]


def test_metallb_replaces_our_load_balancer(cluster: Cluster, published: Published) -> None:
    network = IPv4Network(cluster.values["machine_cidr"])
    common = {"apiVersion": "metallb.io/v1beta1", "metadata": {"name": "lab", "namespace": "metallb-system"}}
    pool = common | {"kind": "IPAddressPool", "spec": {"addresses": [f"{network[180]}-{network[189]}"]}}
    write(cluster, "pools.yaml", pool, common | {"kind": "L2Advertisement"})
    cluster.write(**published.read_settings("load_balancers.md", "Use MetalLB or another load balancer"))
    cluster.apply("--prune")
    cluster.kubectl(
        "expose", "deployment/web", "--name=public", "--type=LoadBalancer", "--port=80", "--target-port=8080"
    )
    address = find_address(cluster, "service/public")
    assert address in map(str, [*network][180:190])
    wait_until(lambda: try_request(f"http://{address}").startswith("web-"))
    sources = {
        event["source"].get("component")
        for event in cluster.get("events")["items"]
        if event["involvedObject"]["name"] == "public"
    }
    assert sources == {"metallb-controller", "metallb-speaker"}
    cluster.kfs("check")
