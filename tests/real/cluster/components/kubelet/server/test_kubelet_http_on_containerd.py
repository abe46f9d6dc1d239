"""HTTPS API of the kubelet with real certificates and containers: permissions, logs, streams and statistics."""

import asyncio
import json
import shutil
import ssl
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlencode

import aiohttp
import pytest

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.quantity import parse_bytes, parse_cpu_m
from k8sfromscratch.api.registry import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, NODES, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.api.times import parse_duration_s
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.components.apiserver.nodes import node_usage
from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
from k8sfromscratch.components.apiserver.nodes.metrics_api import MetricsApi
from k8sfromscratch.components.apiserver.nodes.node_usage import NodeUsage
from k8sfromscratch.components.kubelet.node.certificates import rotated_client
from k8sfromscratch.components.kubelet.volumes import volume_stats
from k8sfromscratch.core.telemetry.metrics.exposition import parse
from k8sfromscratch.node_interfaces.csi.messages import messages
from tests.support.cluster.kubelet.csi_on_containerd import apply_claim, create_csi_driver, registered
from tests.support.cluster.kubelet.persistent_volumes_on_containerd import apply_bound_claim, hostname, on_node, using
from tests.support.fakes.csi_driver import DirectoryDriver
from tests.support.fakes.views import MemoryView

FOREVER = "trap 'exit 0' TERM; sleep 1000 & wait"


class Authority:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        key = pki.make_key()
        certificate = pki.issue(pki.Spec("test-ca", usages=(), ca=True), key, None, datetime.now(UTC))
        self._authority = pki.Authority(certificate, key)
        self.file = directory / "ca.crt"
        self.file.write_bytes(pki.certificate_pem(certificate))

    def issue(self, name: str, **spec) -> TlsFiles:
        key = pki.make_key()
        certificate = pki.issue(pki.Spec(name, **spec), key, self._authority, datetime.now(UTC))
        files = TlsFiles(str(self._directory / f"{name}.crt"), str(self._directory / f"{name}.key"))
        Path(files.cert_file).write_bytes(pki.certificate_pem(certificate))
        Path(files.key_file).write_bytes(pki.key_pem(key))
        return files

    def client(self, name: str, *groups: str) -> ssl.SSLContext:
        return client_context(ca_file=str(self.file), files=self.issue(name, organizations=groups))


@pytest.fixture
def served(run_story, tmp_path):
    """Returns a function that runs an async function with `cluster`, `get` and `authority`.

    `get(path, **)` sends a request of the apiserver and returns its status and text.
    """
    authority = Authority(tmp_path)
    tls = authority.issue("n1", ip_addresses=("127.0.0.1",), usages=("server",))

    def run(story, **options):
        async def with_client(cluster):
            base = f"https://127.0.0.1:{await cluster.until(lambda: _port(cluster))}"
            context = authority.client("kube-apiserver-kubelet-client")
            async with aiohttp.ClientSession(base) as session:

                async def get(
                    path: str, *, method: str = "GET", tls: ssl.SSLContext = context, **more
                ) -> tuple[int, str]:
                    async with session.request(method, path, ssl=tls, **more) as answer:
                        return answer.status, await answer.text()

                get.session, get.context, get.base = session, context, base  # type: ignore[attr-defined]
                await story(cluster, get, authority)

        run_story(with_client, tls=tls, client_ca_file=str(authority.file), **options)

    return run


async def _port(cluster) -> int | None:
    node = (await cluster.client.list(NODES))["items"][0]
    return (node.get("status") or {}).get("daemonEndpoints", {}).get("kubeletEndpoint", {}).get("Port")


def test_a_log_that_a_container_replaced_by_a_link_is_not_returned(served):
    """The container mounts the directory of all logs, like a log collector."""

    async def story(cluster, get, authority):
        (cluster.options.root / "secret").write_text("2026-01-02T03:04:05.0Z stdout F secret\n")
        volume = {"name": "logs", "hostPath": {"path": str(cluster.options.log_root)}}
        mount = {"name": "logs", "mountPath": "/logs"}
        command = ["sh", "-c", f"echo up; {FOREVER}"]
        await cluster.create("pod", {"name": "app", "command": command, "volumeMounts": [mount]}, volumes=[volume])
        await cluster.running("pod")
        path = "/containerLogs/default/pod/app"
        async with get.session.get(path, params={"follow": "true"}, ssl=get.context) as followed:
            assert await followed.content.readline() == b"up\n"
            replace = f"cd /logs/*/app; ln -sf {cluster.options.root}/secret 0.log"
            await cluster.exec("pod", "sh", "-c", replace)
            assert await followed.text() == "failed to read the log: Too many levels of symbolic links\n"
        status, text = await get(path)
        assert (status, "secret" in text) == (404, False)

    served(story)


def test_requests_need_credentials(served):
    async def story(cluster, get, authority):
        anyone = client_context(ca_file=str(authority.file))
        assert (await get("/healthz", tls=anyone))[0] == 401
        assert await get("/healthz") == (200, "ok")
        assert (await get("/pods", tls=anyone))[0] == 401
        assert (await get("/pods", tls=anyone, headers={"Authorization": "Bearer x"}))[0] == 401
        assert (await get("/pods"))[0] == 200
        assert (await get("/pods", tls=authority.client("admin", "system:masters")))[0] == 200
        assert (await get("/nothing"))[0] == 404
        assert (await get("/pods", method="POST"))[0] == 405

    served(story)


def test_the_apiserver_authorizes_other_users(served):
    async def story(cluster, get, authority):
        status, text = await get("/pods", tls=authority.client("someone"))
        assert status == 403
        assert text.startswith("Forbidden (user=someone, verb=get, resource=nodes, subresource(s)=[pods proxy]): ")
        group = "rbac.authorization.k8s.io"
        meta = {"apiVersion": f"{group}/v1", "metadata": {"name": "scraper"}}
        rule = {"apiGroups": [""], "resources": ["nodes/metrics"], "verbs": ["get"]}
        await cluster.client.create(CLUSTER_ROLES, {**meta, "kind": "ClusterRole", "rules": [rule]})
        user = {"kind": "User", "apiGroup": group, "name": "scraper"}
        account = {"kind": "ServiceAccount", "namespace": "default", "name": "default"}
        role = {"apiGroup": group, "kind": "ClusterRole", "name": "scraper"}
        await cluster.client.create(
            CLUSTER_ROLE_BINDINGS, {**meta, "kind": "ClusterRoleBinding", "subjects": [user, account], "roleRef": role}
        )
        assert (await get("/metrics", tls=authority.client("scraper")))[0] == 200
        assert (await get("/stats/summary", tls=authority.client("scraper")))[0] == 403
        request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
        token = (
            await cluster.client.create(
                SERVICE_ACCOUNTS, request, namespace="default", name="default", subresource="token"
            )
        )["status"]["token"]
        anonymous = client_context(ca_file=str(authority.file))
        assert (await get("/metrics", tls=anonymous, headers={"Authorization": f"Bearer {token}"}))[0] == 200
        assert (await get("/pods", tls=anonymous, headers={"Authorization": f"Bearer {token}"}))[0] == 403
        assert (await get("/metrics", tls=anonymous, headers={"Authorization": "Bearer nonsense"}))[0] == 401

    served(story, tokens=True)


def test_permissions_on_single_subresources_of_nodes(served):
    async def story(cluster, get, authority):
        group = "rbac.authorization.k8s.io"
        paths = {
            "pods": "/pods",
            "healthz": "/healthz",
            "configz": "/configz",
            "metrics": "/metrics/resource",
            "stats": "/stats/summary",
            "log": "/logs/",
            "proxy": "/containerLogs/default/none/app",
        }
        for subresource in paths:
            meta = {"apiVersion": f"{group}/v1", "metadata": {"name": f"only-{subresource}"}}
            rule = {"apiGroups": [""], "resources": [f"nodes/{subresource}"], "verbs": ["get"]}
            await cluster.client.create(CLUSTER_ROLES, {**meta, "kind": "ClusterRole", "rules": [rule]})
            subject = {"kind": "User", "apiGroup": group, "name": f"only-{subresource}"}
            role = {"apiGroup": group, "kind": "ClusterRole", "name": f"only-{subresource}"}
            await cluster.client.create(
                CLUSTER_ROLE_BINDINGS, {**meta, "kind": "ClusterRoleBinding", "subjects": [subject], "roleRef": role}
            )
        answers = {
            s: [(await get(path, tls=authority.client(f"only-{s}")))[0] for path in paths.values()] for s in paths
        }
        assert answers == {
            "pods": [200, 403, 403, 403, 403, 403, 403],
            "healthz": [403, 200, 403, 403, 403, 403, 403],
            "configz": [403, 403, 200, 403, 403, 403, 403],
            "metrics": [403, 403, 403, 200, 403, 403, 403],
            "stats": [403, 403, 403, 403, 200, 403, 403],
            "log": [403, 403, 403, 403, 403, 200, 403],
            "proxy": [200, 200, 200, 403, 403, 403, 404],
        }

    served(story)


def test_a_request_without_a_path_needs_the_permission_for_all(served):
    async def story(cluster, get, authority):
        reader, writer = await asyncio.open_connection(
            "127.0.0.1", int(get.base.rsplit(":", 1)[1]), ssl=authority.client("someone")
        )
        writer.write(b"OPTIONS * HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n")
        answer = (await reader.read()).decode()
        assert answer.startswith("HTTP/1.1 403 Forbidden\r\n")
        assert "subresource(s)=[proxy]" in answer
        writer.close()
        await writer.wait_closed()

    served(story)


def test_always_allow_accepts_all_authenticated_users(served):
    async def story(cluster, get, authority):
        assert (await get("/metrics", tls=authority.client("someone")))[0] == 200

    served(story, webhook=False)


def test_logs(served):
    async def story(cluster, get, authority):
        await cluster.create(
            "web", {"name": "app", "command": ["sh", "-c", f"for i in 1 2 3; do echo line $i; done; {FOREVER}"]}
        )
        await cluster.create("crash", {"name": "app", "command": ["sh", "-c", "echo once; exit 1"]})
        await cluster.running("web")
        logs = "/containerLogs/default/web/app"

        async def all_lines() -> bool:
            return await get(logs) == (200, "line 1\nline 2\nline 3\n")

        await cluster.until(all_lines)
        assert (await get(logs + "?tailLines=1"))[1] == "line 3\n"
        assert (await get(logs + "?limitBytes=4"))[1] == "line"
        assert (await get(logs + "?sinceTime=2100-01-01T00:00:00Z"))[1] == ""
        assert (await get(logs + "?sinceSeconds=600&timestamps=true"))[1].startswith(datetime.now(UTC).strftime("%Y-"))
        assert await get(logs + "?tailLines=x") == (400, "tailLines 'x' is not a number\n")
        assert (await get("/containerLogs/default/web/none"))[0] == 400
        assert (await get("/containerLogs/default/none/app"))[0] == 404
        await cluster.pod_where(
            "crash", lambda s: s.get("containerStatuses") and s["containerStatuses"][0]["restartCount"] >= 1
        )
        assert await get("/containerLogs/default/crash/app?previous=true") == (200, "once\n")
        assert (await get(logs + "?previous=true"))[0] == 400

    served(story)


def test_a_log_is_followed_until_the_container_ends(served):
    async def story(cluster, get, authority):
        script = "echo one; while [ ! -e /tmp/go ]; do sleep 0.05; done; echo two"
        await cluster.create("web", {"name": "app", "command": ["sh", "-c", script]}, restartPolicy="Never")
        await cluster.running("web")
        async with get.session.get("/containerLogs/default/web/app?follow=true", ssl=get.context) as answer:
            assert await answer.content.readline() == b"one\n"
            await cluster.exec("web", "touch", "/tmp/go")
            assert await answer.content.read() == b"two\n"

    served(story)


def test_exec_over_websocket(served):
    async def story(cluster, get, authority):
        await cluster.create("web")
        await cluster.running("web")
        words = [("command", word) for word in ("sh", "-c", "read x; echo got $x; echo bad >&2; exit 3")]
        path = "/exec/default/web/app?" + urlencode([*words, ("input", "1"), ("output", "1"), ("error", "1")])
        async with get.session.ws_connect(path, ssl=get.context, protocols=("v4.channel.k8s.io",)) as socket:
            await socket.send_bytes(b"\x00word\n")
            channels: dict[int, bytes] = {}
            async for message in socket:
                if message.type is aiohttp.WSMsgType.BINARY:
                    channels[message.data[0]] = channels.get(message.data[0], b"") + message.data[1:]
        assert (channels[1], channels[2]) == (b"got word\n", b"bad\n")
        assert b'"exitCode"' not in channels[1]
        assert b'"reason":"ExitCode","message":"3"' in channels[3]

    served(story)


def test_spdy_protocols_are_forwarded_to_the_runtime(served):
    async def story(cluster, get, authority):
        await cluster.create("web", {"name": "app", "ports": [{"containerPort": 80}]})
        await cluster.running("web")
        port = int(get.base.rsplit(":", 1)[1])
        for path in (
            "exec/default/web/app?command=true&output=1",
            "attach/default/web/app?output=1",
            "portForward/default/web",
        ):
            reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=get.context)
            protocols = (
                ["portforward.k8s.io"] if path.startswith("portForward") else ["v4.channel.k8s.io", "channel.k8s.io"]
            )
            lines = [
                f"POST /{path} HTTP/1.1",
                "Host: n1",
                "Connection: Upgrade",
                "Upgrade: SPDY/3.1",
                *(f"X-Stream-Protocol-Version: {p}" for p in protocols),
            ]
            writer.write(("\r\n".join(lines) + "\r\n\r\n").encode())
            head = (await reader.readuntil(b"\r\n\r\n")).decode()
            assert head.startswith("HTTP/1.1 101 Switching Protocols\r\n"), head
            assert f"X-Stream-Protocol-Version: {protocols[0]}" in head
            writer.close()
            await writer.wait_closed()

    served(story)


def test_run_executes_commands_and_reports_errors(served):
    async def story(cluster, get, authority):
        await cluster.create("web")
        await cluster.running("web")
        assert await get("/run/default/web/app?cmd=echo+hi", method="POST") == (200, "hi\n")
        assert (await get("/run/default/web/app?cmd=false", method="POST"))[0] == 500
        assert await get("/exec/default/web/app?output=1", method="POST") == (
            400,
            "you must specify at least one command for the container\n",
        )
        assert (await get("/exec/default/web/none?command=sh&output=1", method="POST"))[0] == 404
        assert (await get("/exec/default/web/app?command=sh", method="POST"))[0] == 400

    served(story)


def test_statistics_and_metrics(served, tmp_path):
    async def story(cluster, get, authority):
        probe = {"exec": {"command": ["true"]}, "periodSeconds": 1, "timeoutSeconds": 60}
        await cluster.create("web", {"name": "app", "readinessProbe": probe})
        pod = await cluster.running("web")

        async def is_counted() -> bool:
            return 'kubelet_running_containers{container_state="running"} 1.0' in (await get("/metrics"))[1]

        await cluster.until(is_counted)
        assert "kubelet_certificate_manager_client_ttl_seconds +Inf" in (await get("/metrics"))[1]
        assert "kubelet_certificate_manager_client_expiration_renew_errors " in (await get("/metrics"))[1]
        async with get.session.get("/stats/summary", ssl=get.context) as answer:
            summary = await answer.json()
        assert summary["node"]["nodeName"] == "n1"
        assert summary["node"]["memory"]["workingSetBytes"] > 0
        (found,) = summary["pods"]
        assert found["podRef"] == {"name": "web", "namespace": "default", "uid": pod["metadata"]["uid"]}
        assert found["network"]["name"] == "eth0"
        (container,) = found["containers"]
        assert container["cpu"]["usageCoreNanoSeconds"] > 0 and "usedBytes" in container["rootfs"]
        state = pod["status"]["containerStatuses"][0]["state"]["running"]
        assert container["startTime"] == state["startedAt"]
        assert [
            p["metadata"]["name"] for p in (await (await get.session.get("/pods", ssl=get.context)).json())["items"]
        ] == ["web"]

    served(story, rotated=(rotated_client(tmp_path, "n1"),))


def test_metrics_of_containers_have_the_series_of_upstream(served):
    """kubernetes-mixin and metrics-server use these series and labels."""
    container = {"container": "app", "namespace": "default", "pod": "web"}
    detailed = {**container, "image": "docker.io/library/busybox:latest"}
    expected = {
        "/metrics/resource": {
            "container_cpu_usage_seconds_total": container,
            "container_memory_working_set_bytes": container,
            "container_start_time_seconds": container,
            "node_cpu_usage_seconds_total": {},
            "node_memory_working_set_bytes": {},
            "pod_cpu_usage_seconds_total": {"namespace": "default", "pod": "web"},
            "pod_memory_working_set_bytes": {"namespace": "default", "pod": "web"},
            "resource_scrape_error": {},
        },
        "/metrics/cadvisor": {
            "container_cpu_usage_seconds_total": {**detailed, "cpu": "total"},
            "container_cpu_cfs_periods_total": detailed,
            "container_cpu_cfs_throttled_periods_total": detailed,
            "container_memory_working_set_bytes": detailed,
            "container_memory_rss": detailed,
            "container_memory_cache": detailed,
            "container_memory_swap": detailed,
            "container_network_receive_bytes_total": {"namespace": "default", "pod": "web", "interface": "eth0"},
            "container_network_transmit_packets_dropped_total": {"namespace": "default", "pod": "web"},
            "machine_memory_bytes": {},
        },
        "/metrics/probes": {
            "prober_probe_total": {**container, "probe_type": "Readiness", "result": "successful"},
        },
    }

    async def story(cluster, get, authority):
        probe = {"exec": {"command": ["true"]}, "periodSeconds": 1, "timeoutSeconds": 60}
        resources = {"limits": {"cpu": "1", "memory": "64Mi"}}
        await cluster.create("web", {"name": "app", "readinessProbe": probe, "resources": resources})
        await cluster.running("web")
        for path, series in expected.items():
            status, text = await get(path)
            assert status == 200
            found = {(name, frozenset(sample.labels.items())) for name, sample in parse(text)}
            for name, labels in series.items():
                assert any(name == each and labels.items() <= given for each, given in found), (path, name, text)
        assert (await get("/metrics/nothing"))[0] == 404

    served(story)


def test_the_apiserver_computes_the_usage_from_two_readings(served, monkeypatch):
    """A busy container uses a tenth of a processor, because this is its limit."""
    monkeypatch.setattr(node_usage, "PERIOD_S", node_usage.FIRST_WINDOW_S)

    async def story(cluster, get, authority):
        busy = {"name": "busy", "command": ["sh", "-c", "while :; do :; done"]}
        await cluster.create("web", {**busy, "resources": {"limits": {"cpu": "100m"}}}, metadata={"labels": {"a": "b"}})
        await cluster.running("web")
        (node,) = (await cluster.client.list(NODES))["items"]
        (web,) = (await cluster.client.list(PODS, field_selector="metadata.name=web"))["items"]
        view = MemoryView({"apiVersion": "v1", "kind": "Node", **node}, {"apiVersion": "v1", "kind": "Pod", **web})
        async with asyncio.TaskGroup() as tasks:
            started = []
            usage = NodeUsage(Kubelets(get.context), view, Env(), lambda run: started.append(tasks.create_task(run())))
            api = MetricsApi(cluster.client, usage.read)

            async def read(path: str, **query: str) -> dict:
                arguments = {name: [value] for name, value in query.items()}
                return json.loads((await api.handle(Request("GET", f"/apis/metrics.k8s.io/{path}", arguments))).body)

            async def find_at_limit() -> list[dict]:
                """On a busy machine, the container gets less than its limit in some windows."""
                pods = (await read("v1beta1/pods", labelSelector="a=b"))["items"]
                return [pod for pod in pods if 60 < parse_cpu_m(pod["containers"][0]["usage"]["cpu"]) < 120]

            (pod,) = await cluster.until(find_at_limit)
            for task in started:
                task.cancel()  # so that the next requests get the same readings
            assert pod["containers"][0]["name"] == "busy"
            assert parse_bytes(pod["containers"][0]["usage"]["memory"]) > 0
            assert 1.9 < parse_duration_s(pod["window"]) < 60
            assert (await read("v1/pods", labelSelector="a=c"))["items"] == []
            assert (await read("v1/namespaces/default/pods/web"))["containers"] == pod["containers"]
            assert parse_cpu_m((await read("v1/nodes/n1"))["usage"]["cpu"]) > 60
            with pytest.raises(NotFound, match='pods "none" not found'):
                await read("v1/namespaces/default/pods/none")

    served(story)


def test_statistics_of_persistent_volumes(served, tmp_path, monkeypatch):
    """The driver measures its volume, and the kernel the directory."""
    monkeypatch.setattr(volume_stats, "PERIOD_S", 0.5)
    (tmp_path / "d/v1").mkdir(parents=True)
    driver = DirectoryDriver(tmp_path / "d", capabilities=(messages.NodeServiceCapability.RPC.GET_VOLUME_STATS,))

    async def story(cluster, get, authority):
        await create_csi_driver(cluster)
        async with registered(cluster, driver):
            await apply_claim(cluster)
            affinity = on_node(await hostname(cluster))
            await apply_bound_claim(cluster, "local", local={"path": str(tmp_path)}, nodeAffinity=affinity)
            local = {"name": "local", "persistentVolumeClaim": {"claimName": "local"}}
            mounts = [{"name": name, "mountPath": f"/{name}"} for name in ("data", "local")]
            await cluster.create("web", {"name": "app", "volumeMounts": mounts}, volumes=[using("data"), local])

            async def find_metrics():
                text = (await get("/metrics"))[1]
                return text if text.count("kubelet_volume_stats_used_bytes{") == 2 else None

            text = await cluster.until(find_metrics)
            labels = '{namespace="default",persistentvolumeclaim="data"}'
            assert f"kubelet_volume_stats_available_bytes{labels} 60.0" in text
            assert f"kubelet_volume_stats_inodes_used{labels} 1.0" in text
            await cluster.running("web")
            async with get.session.get("/stats/summary", ssl=get.context) as answer:
                (pod,) = (await answer.json())["pods"]
            volumes = {volume["name"]: volume for volume in pod["volume"]}
            assert volumes["data"]["usedBytes"] == 40
            assert volumes["data"]["pvcRef"] == {"namespace": "default", "name": "data"}
            assert volumes["local"]["capacityBytes"] == shutil.disk_usage(tmp_path).total

    served(story)
