"""A program reaches the cluster through its private network or the proxy, and gets the container's files."""

import asyncio
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
import uvloop

from k8sfromscratch.tools.develop.container import Container
from k8sfromscratch.tools.develop.private_network import Unavailable, start_in_private_network
from k8sfromscratch.tools.develop.proxy import start_with_proxy
from tests.support.tools.develop import networks
from tests.support.tools.develop.local_agent import LocalAgent, run_agent, wait_until
from tests.support.tools.develop.networks import join_cluster

no_proxies = networks.no_proxies

CONTAINER = Container(
    {"COLOR": "blue"},
    {
        "/kfs-test/deep": {"a/b": (b"1", 0o400)},
        "/etc/kfs-test": {"c": (b"2", 0o644)},
        "/etc/kfs-test/file": {"": (b"3", 0)},
    },
)
READ_CONTAINER = 'echo "$COLOR"; cd "$KFS_ROOT/"; cat kfs-test/deep/a/b etc/kfs-test/c etc/kfs-test/file'


async def run_script(local: LocalAgent, start: Callable, script: str) -> None:
    process = await start(local.stack, await join_cluster(local), ["sh", "-ec", script], CONTAINER)
    assert await process.wait() == 0


def use_python_with(words: str, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (python := directory / "python").write_text(f'#!/bin/sh\nexec {words} {sys.executable} "$@"\n')
    python.chmod(0o755)
    monkeypatch.setattr(sys, "executable", str(python))


@pytest.mark.parametrize("user", [0, 1000])
def test_the_private_network_has_the_cluster_and_localhost(user: int, needs, tmp_path, monkeypatch, capfd) -> None:
    needs("ip", "nft", "curl", "unshare", root=True)
    if user:
        use_python_with(f"unshare --map-user={user} --map-group={user}", tmp_path, monkeypatch)
    before = Path("/etc/resolv.conf").read_text()

    async def check() -> None:
        async with run_agent() as local:
            urls = (
                f"http://web http://10.244.7.7:81 [2001:db8:0:7::7]:81 http://localhost:{await local.serve_web('host')}"
            )
            await run_script(local, start_in_private_network, f"id -u; curl -gsS {urls}; {READ_CONTAINER}")

    uvloop.run(check())
    assert capfd.readouterr().out == f"{user}\npodpodpodhostblue\n123"
    assert Path("/etc/resolv.conf").read_text() == before
    assert not Path("/kfs-test").exists() and not Path("/etc/kfs-test").exists()


@pytest.mark.parametrize("start", [start_in_private_network, start_with_proxy])
def test_names_of_the_corefile_work(start: Callable, needs, capfd) -> None:
    needs("ip", "nft", "curl", root=True)

    async def check() -> None:
        async with run_agent() as local:
            await run_script(local, start, f"curl -sS shop.test. printer.test.:{await local.serve_web('host')}")

    uvloop.run(check())
    assert capfd.readouterr().out == "podhost"


def test_a_port_of_the_private_network_appears_on_this_computer(needs, tmp_path: Path) -> None:
    needs("ip", "nft", root=True)
    code = f"""
import pathlib, socket
server = socket.create_server(("127.8.9.10", 0))
pathlib.Path("{tmp_path}/port").write_text(str(server.getsockname()[1]))
server.accept()[0].sendall(b"inside")
"""

    async def check() -> None:
        async with run_agent() as local:
            session, file = await join_cluster(local), tmp_path / "port"
            process = await start_in_private_network(local.stack, session, [sys.executable, "-c", code], Container())
            await wait_until(lambda: file.exists() and file.read_text())
            while True:
                try:
                    reader, writer = await asyncio.open_connection("127.8.9.10", int(file.read_text()))
                    break
                except ConnectionRefusedError:
                    await asyncio.sleep(0.02)
            assert await reader.read() == b"inside"
            writer.close()
            await process.wait()

    uvloop.run(check())


def test_files_that_the_program_saves_next_to_a_mount_remain(needs, tmp_path: Path, monkeypatch) -> None:
    needs("ip", "nft", root=True)
    monkeypatch.chdir(tmp_path)
    container = Container({}, {f"{tmp_path}/config": {"key": (b"secret", 0o644)}})

    async def check() -> None:
        async with run_agent() as local:
            command = ["cp", "config/key", "saved"]
            await (await start_in_private_network(local.stack, await join_cluster(local), command, container)).wait()

    uvloop.run(check())
    assert (tmp_path / "saved").read_text() == "secret"
    assert list((tmp_path / "config").iterdir()) == []


def test_without_user_namespaces_the_program_does_not_start(needs, tmp_path: Path, monkeypatch) -> None:
    needs("unshare", root=True)
    # A user without a number in its namespace may not create another one.
    use_python_with("unshare --user", tmp_path, monkeypatch)

    async def check() -> None:
        async with run_agent() as local:
            await run_script(local, start_in_private_network, "exit 1")

    with pytest.raises(Unavailable, match="user namespaces are not available"):
        uvloop.run(check())


def test_the_proxy_serves_http_connect_and_socks(needs, capfd) -> None:
    needs("curl")

    async def check() -> None:
        async with run_agent() as local:
            web, host = f"http://web.shop:{local.pods_port}", f"http://localhost:{await local.serve_web('host')}"
            script = f"""
                for way in "" --proxytunnel "--proxy $ALL_PROXY"; do
                    curl -sS --noproxy "" $way "{web}/a?b" {host} http://10.244.7.7:81; echo
                done
                curl -sS http://web.shop:1
                {READ_CONTAINER}
            """
            await run_script(local, start_with_proxy, script)
            assert local.paths["pod"] == ["/a?b", "/"] * 3

    uvloop.run(check())
    assert capfd.readouterr().out == "podhostpod\n" * 3 + "kfs: cannot connect: Connection refused\nblue\n123"


def test_the_proxy_needs_its_password(needs, capfd) -> None:
    needs("curl")

    async def check() -> None:
        async with run_agent() as local:
            script = f"""
                for login in "" kfs:guess@; do for way in "--proxy http" "--proxytunnel --proxy http" "--proxy socks5h"; do
                    curl -fs $way://$login${{ALL_PROXY#*@}} http://web.shop:{local.pods_port} || echo refused
                done; done
            """
            await run_script(local, start_with_proxy, script)
            assert not local.paths.get("pod")

    uvloop.run(check())
    assert capfd.readouterr().out == "refused\n" * 6


def test_a_killed_command_leaves_no_secret() -> None:
    code = """
from k8sfromscratch.tools.develop.proxy import _create_folder
with _create_folder() as folder:
    open(folder + "/secret", "w").close()
    print(folder, flush=True)
    input()
"""
    with subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as command:
        folder = Path(command.stdout.readline().decode().strip())
        assert (folder / "secret").exists()
        command.kill()
    uvloop.run(wait_until(lambda: not folder.exists()))
