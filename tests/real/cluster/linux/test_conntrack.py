"""Removal of stale connections: the kernel sends a repeated SYN to another endpoint if the first one no
longer exists.
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.components.proxy.decisions.rules import ProxySettings, build_rules
from k8sfromscratch.core.network.nft_table import create_transaction
from k8sfromscratch.core.network.service_ports import ServicePort, build_service_ports

NAMESPACE = f"kfs-test-conntrack-{os.getpid()}"
SERVICE_IP, LIVING, GONE = "10.96.0.50", "192.0.2.1", "192.0.2.9"

SERVER = (
    "import socket; s = socket.create_server(('192.0.2.1', 8080)); print('listening', flush=True); c, _ = s.accept();"
    " c.sendall(b'living')"
)
CLIENT = "import socket; print(socket.create_connection(('10.96.0.50', 80), timeout=130).recv(9).decode())"
CLEAN = """
import asyncio, json, sys
from k8sfromscratch.core.network.service_ports import build_service_ports
from k8sfromscratch.linux.conntrack import remove_stale_flows
print(len(asyncio.run(remove_stale_flows(build_service_ports(*json.load(sys.stdin), "a")))))
"""


def objects(ip: str) -> tuple[list[dict], list[dict]]:
    service = {
        "metadata": {"namespace": "default", "name": "web"},
        "spec": {"clusterIP": SERVICE_IP, "ports": [{"port": 80}]},
    }
    endpoint_slice = {
        "addressType": "IPv4",
        "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "web"}},
        "ports": [{"port": 8080}],
        "endpoints": [{"addresses": [ip], "conditions": {"ready": True}}],
    }
    return [service], [endpoint_slice]


def ports(ip: str) -> dict[str, ServicePort]:
    return build_service_ports(*objects(ip), "a")


@pytest.fixture
def inside(needs: Callable[..., None]) -> Iterator[list[str]]:
    """Returns a command that runs in a network namespace, which has no response from the address GONE."""
    needs("ip", "nft", "conntrack", root=True)
    subprocess.run(["ip", "netns", "add", NAMESPACE], check=True)
    try:
        for words in (
            "link add v0 type veth peer name v1",
            f"addr add {LIVING}/24 dev v0",
            "link set v0 up",
            "link set v1 up",
            "link set lo up",
            "route add default dev v0",
            f"neigh add {GONE} lladdr 02:00:00:00:00:09 dev v0",
        ):
            subprocess.run(["ip", "-n", NAMESPACE, *words.split()], check=True)
        yield ["ip", "netns", "exec", NAMESPACE]
    finally:
        subprocess.run(["ip", "netns", "del", NAMESPACE], check=True)


def test_a_half_open_connection_gets_another_endpoint(inside: list[str]) -> None:
    settings = ProxySettings("10.244.0.0/16", (LIVING,))

    def write_rules(endpoint: str) -> None:
        subprocess.run(
            [*inside, "nft", "-f", "-"],
            input=create_transaction(build_rules(ports(endpoint), settings)),
            text=True,
            check=True,
        )

    write_rules(GONE)
    with subprocess.Popen([*inside, sys.executable, "-c", SERVER], stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None and server.stdout.readline() == "listening\n"
        try:
            with subprocess.Popen([*inside, sys.executable, "-c", CLIENT], stdout=subprocess.PIPE, text=True) as client:
                waiting = f"until conntrack -L -p tcp --state SYN_SENT 2>&1 | grep -q src={GONE}; do sleep 0.05; done"
                subprocess.run([*inside, "timeout", "60", "sh", "-c", waiting], check=True)
                write_rules(LIVING)
                cleaned = subprocess.run(
                    [*inside, sys.executable, "-c", CLEAN],
                    input=json.dumps(objects(LIVING)),
                    capture_output=True,
                    text=True,
                )
                assert cleaned.stdout == "1\n", cleaned.stderr
                assert client.communicate()[0] == "living\n"
        finally:
            server.kill()
