"""What `kfs intercept` reads from a real apiserver, writes to it, and refuses."""

import asyncio
from collections.abc import Iterator
from functools import partial

import pytest
import yaml

from k8sfromscratch import Cluster
from k8sfromscratch.api.registry import SERVICES
from k8sfromscratch.cli.main import main
from k8sfromscratch.client import client_from_kubeconfig
from k8sfromscratch.core.network.intercept import agent_objects, diversion
from k8sfromscratch.core.network.intercept.target import TargetError, build_target, choose_port
from k8sfromscratch.embedded.python_api import BlockingCluster
from k8sfromscratch.tools.develop.container import read_container

POD = """
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web, tier: front}}
spec:
  containers:
  - name: app
    image: app
    ports: [{name: http, containerPort: 8080}]
    envFrom: [{prefix: APP_, configMapRef: {name: web}}]
    env:
    - {name: PATH, value: /app}
    - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: TEXT, value: $(APP_color) $(POD)}
    volumeMounts:
    - {name: settings, mountPath: /etc/app/}
    - {name: settings, mountPath: /color, subPath: color}
    - {name: cache, mountPath: /cache}
  - {name: sidecar, image: sidecar}
  volumes: [{name: settings, configMap: {name: web}}, {name: cache, emptyDir: {}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {color: blue, colors: all}
"""
PORTS = [{"name": "http", "port": 80, "targetPort": "http"}, {"name": "grpc", "port": 8080, "targetPort": 9900}]


def build_service(name: str, **spec) -> dict:
    spec = {"selector": {"app": "web", "tier": "front"}, "ports": PORTS} | spec
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "default"}, "spec": spec}


@pytest.fixture(scope="module")
def cluster() -> Iterator[BlockingCluster]:
    with Cluster(nodes=1) as running:
        running.wait_for("serviceaccount/default", timeout_s=200)
        running.apply(yaml.safe_dump_all([*yaml.safe_load_all(POD), build_service("web")]))
        running.wait_for("pod/web", "Ready", timeout_s=200)
        yield running


def call(cluster: BlockingCluster, operation):
    async def run():
        client = client_from_kubeconfig(str(cluster.kubeconfig))
        try:
            return await operation(client)
        finally:
            await client.close()

    return asyncio.run(run())


def test_the_program_gets_the_variables_and_files_of_the_container(cluster: BlockingCluster, capsys) -> None:
    pod = cluster.get("pod/web")
    container = call(cluster, lambda client: read_container(client, pod, pod["spec"]["containers"][0]))
    assert (container.variables["TEXT"], container.variables["WEB_SERVICE_PORT"]) == ("blue web", "80")
    assert "PATH" not in container.variables
    assert container.mounts["/etc/app"] == {"color": (b"blue", 0o644), "colors": (b"all", 0o644)}
    assert container.mounts["/color"] == {"": (b"blue", 0o644)}
    assert set(container.mounts["/var/run/secrets/kubernetes.io/serviceaccount"]) == {"token", "ca.crt", "namespace"}
    assert "does not get the volume cache at /cache" in capsys.readouterr().err


def test_the_ports_of_the_program_and_the_agent(cluster: BlockingCluster) -> None:
    target = build_target(cluster.get("service/web"), [cluster.get("pod/web")])
    choose = partial(choose_port, target, needs_http=False)
    assert [choose(8080, ""), choose(80, ""), choose(1, "grpc"), choose(1, "8080")] == [8080, 8080, 9900, 9900]
    assert agent_objects.choose_tunnel_port(target) == 9901
    assert len({agent_objects.name_job("a" * 62 + end)[:63] for end in "bc"}) == 2


def test_a_diversion_is_undone_exactly_and_does_not_conflict_with_an_apply(cluster: BlockingCluster) -> None:
    async def check(client) -> None:
        async def patch(service: dict, build, agent: str) -> dict:
            while changes := build(service, agent):
                service = await client.patch(
                    SERVICES, "other", changes, "default", field_manager=diversion.FIELD_MANAGER
                )
            return service

        original = await client.apply(SERVICES, build_service("other"), field_manager="helm")
        service = await patch(original, diversion.build_diverting_patch, "a")
        service = await patch(service, diversion.build_diverting_patch, "b")
        assert service["spec"]["selector"] == {"app": "b", "tier": "b"}
        assert await patch(service, diversion.build_restoring_patch, "a") == service
        service = await patch(service, diversion.build_restoring_patch, "b")
        assert service["spec"] == original["spec"] and "annotations" not in service["metadata"]

        await patch(service, diversion.build_diverting_patch, "a")
        service = await client.apply(SERVICES, build_service("other", selector={"app": "new"}), field_manager="helm")
        assert diversion.find_agent(service) == ""
        assert (await patch(service, diversion.build_restoring_patch, "a"))["spec"]["selector"] == {"app": "new"}

    call(cluster, check)


def test_clients_with_an_egress_policy_reach_the_agent_or_prevent_the_intercept(cluster: BlockingCluster) -> None:
    pods = [cluster.get("pod/web") | {"status": {"podIPs": [{"ip": ip}]}} for ip in ("10.244.0.2", "10.244.1.2")]
    target = build_target(cluster.get("service/web"), pods)
    job = agent_objects.build_job("agent", "image", "python3", target)
    job["metadata"] |= {"namespace": "default", "uid": "1"}
    clients, web, ports = {"matchLabels": {"app": "client"}}, {"matchLabels": {"app": "web"}}, [{"port": "http"}]

    def build(namespace: str, **peer) -> list:
        spec = {"podSelector": clients, "policyTypes": ["Egress"], "egress": [{"to": [peer], "ports": ports}]}
        policy = {"metadata": {"name": "a", "namespace": namespace, "uid": "2"}, "spec": spec}
        built, warnings = agent_objects.build_egress_policies(job, target, cluster.get("namespace/default"), [policy])
        return [each["spec"] for each in built] + warnings

    rule = {"to": [{"podSelector": {"matchLabels": {agent_objects.AGENT_LABEL: "agent"}}}], "ports": ports}
    assert build("default", podSelector=web) == [{"podSelector": clients, "policyTypes": ["Egress"], "egress": [rule]}]
    assert build("default", podSelector=clients) == build("default", ipBlock={"cidr": "::/0"}) == []
    assert build("default", ipBlock={"cidr": "10.244.1.0/24"}) == build("default", podSelector=web)
    assert build("default", ipBlock={"cidr": "0.0.0.0/0", "except": ["10.0.0.0/8"]}) == []
    assert build("other", ipBlock={"cidr": "0.0.0.0/0"}) == []
    assert "other/a cuts off its clients if" in build("other", ipBlock={"cidr": "10.244.1.0/24"})[0]
    assert build("other", podSelector=web) == build("other", namespaceSelector={}) == []
    with pytest.raises(TargetError, match="NetworkPolicy other/a"):
        build("other", podSelector=web, namespaceSelector={"matchLabels": {"kubernetes.io/metadata.name": "default"}})


REFUSALS = {
    "headless": ({"clusterIP": "None"}, "--port 80", "it is headless"),
    "manual": ({"selector": {}}, "--port 80", "it has no selector"),
    "empty": ({"selector": {"app": "none"}}, "--port 80", "it selects no pod"),
    "udp": ({"ports": [{"port": 53, "protocol": "UDP"}]}, "--port 53", "its port 53 uses UDP"),
    "local": ({"internalTrafficPolicy": "Local"}, "--port 80", "its internalTrafficPolicy is Local"),
    "unnamed": ({"ports": [{"port": 80, "targetPort": "www"}]}, "--port 80", "has no port named www"),
    "ambiguous": ({}, "--port 3000", "write --port 3000:PORT with one of 80 (http), 8080 (grpc)"),
    "twice": ({}, "--port 1:http --port 2:80", "two --port options"),
    "grpc": ({}, "--port 1:grpc --header a=b", "--header needs HTTP/1"),
    "containers": ({}, "--port 1:grpc", "write --container with one of app, sidecar"),
    "portless": ({}, "", "write either"),
    "simulated": ({}, "--port 8080", "simulated nodes run no programs"),
}


@pytest.mark.parametrize("name", REFUSALS)
def test_a_refusal_has_a_reason_and_changes_nothing(name: str, cluster: BlockingCluster, capsys) -> None:
    spec, options, reason = REFUSALS[name]
    (service,) = cluster.apply(build_service(name, **spec))
    assert (
        main(["intercept", f"service/{name}", f"--kubeconfig={cluster.kubeconfig}", *options.split(), "--", "true"])
        == 1
    )
    assert reason in capsys.readouterr().err
    assert cluster.get(f"service/{name}") == service
    assert cluster.list("jobs") == []
