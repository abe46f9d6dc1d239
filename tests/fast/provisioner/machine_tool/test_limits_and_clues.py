"""The machine tool reads the kernel's limits, the firewall's rules and the responses of name servers."""

import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool import clues, limits
from k8sfromscratch.machine_tool.check_pods import pod_program

RULESET = """
table ip kube-proxy {
    chain services {
        ip daddr 10.96.0.9 reject
    }
}
table inet filter {
    chain input {
        type filter hook input priority filter; policy accept;
        udp dport 8472 drop
    }
}
"""


def test_the_usage_of_each_limit_that_the_machine_shows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    files = {
        "loadavg": "0.1 0.1 0.1 2/900 4711",
        "sys/kernel/pid_max": "1000",
        "net/stat/arp_cache": "entries allocs\n00000400 00000001",
        "sys/net/ipv4/neigh/default/gc_thresh3": "1024",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(limits, "PROC", tmp_path)
    monkeypatch.setattr(limits, "INOTIFY_SPARE", 1)
    assert [*limits.read_usage()][:2] == [
        ("net.ipv4.neigh.default.gc_thresh3", 1024, 1024),
        ("kernel.pid_max", 900, 1000),
    ]


def test_a_file_in_the_place_of_a_directory_is_unwritable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "volumes").touch()
    monkeypatch.setattr(limits, "WRITTEN", (str(tmp_path), str(tmp_path / "volumes"), str(tmp_path / "absent")))
    assert [*limits.list_unwritable()] == [(str(tmp_path / "volumes"), "is no directory")]


def test_only_the_rules_of_other_programs_are_clues() -> None:
    assert [*clues.list_dropping_rules(RULESET)] == ["inet filter input: udp dport 8472 drop"]


def test_a_route_that_discards_packets_is_a_clue() -> None:
    routes = "default via 10.0.0.1 dev eth0\nblackhole 10.244.1.0/25\nblackhole 10.244.2.0/26 proto bird"
    assert [command for _, command in clues.list_dead_routes(routes)] == ["ip route delete blackhole 10.244.1.0/25"]


def test_the_newest_error_of_a_log_is_the_clue() -> None:
    assert clues.find_last_error("I app: ready\nE app: forbidden\nE app: earlier") == "E app: forbidden"


def test_an_error_from_before_a_restart_is_no_clue() -> None:
    assert clues.find_last_error("Started a.service.\nStopping a.service...\nE app: earlier") == ""


def test_the_table_of_a_vpn_is_a_clue(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "subnet.env").write_text("FLANNEL_NETWORK=10.244.0.0/16\n")
    monkeypatch.setattr(clues, "SUBNET_FILE", tmp_path / "subnet.env")
    routes = "10.244.0.0/24 via 10.244.0.0 dev flannel.1 onlink\n10.244.1.0/24 dev cni0 proto kernel scope link"
    answers = {"10.244.0.254": "10.244.0.254 dev vpn0 table 52 src 10.0.0.2", "10.244.1.254": "10.244.1.254 dev cni0"}
    ((problem, command),) = clues.list_overruled_routes(routes, answers.__getitem__)
    assert "table 52" in problem and "vpn0" in problem and "to 10.244.0.0/16 lookup main" in command


def test_the_status_of_a_name_server() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server, ThreadPoolExecutor(1) as pool:
        server.bind(("127.0.0.1", 0))
        address, port = server.getsockname()
        status = pool.submit(pod_program.ask, address, port, "a.example.com", 30)
        query, client = server.recvfrom(512)
        server.sendto(query[:2] + b"\x81\x82" + query[4:], client)
        assert status.result() == "SERVFAIL" and b"\x01a\x07example\x03com\x00" in query
