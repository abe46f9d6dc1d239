"""Tests kubectl with real containers, with SPDY and with WebSockets: exec, attach, cp, port-forward and logs."""

import asyncio
import fcntl
import os
import pty
import re
import struct
import termios

import pytest

from k8sfromscratch.components.apiserver.nodes import proxy as streaming_proxy
from tests.support.cluster.apiserver.nodes_fixtures import NODE, KubectlVariant, Lab, RunStory

PORT = re.compile(rb"Forwarding from 127\.0\.0\.1:(\d+)")
FOREVER = "trap 'exit 0' TERM; sleep 1000 & wait"


def test_exec_returns_both_outputs_and_the_exit_code(run_story: RunStory, way: KubectlVariant) -> None:
    async def story(lab: Lab) -> None:
        await lab.run_pod("web")
        code, out, err = await lab.kubectl(way, "exec", "web", "--", "sh", "-c", "echo out; echo err >&2; exit 7")
        assert (code, out) == (7, b"out\n")
        assert err.startswith(b"err\n") and b"exit code 7" in err
        assert (await lab.kubectl(way, "exec", "web", "--", "true"))[0] == 0

    run_story(story)


def test_exec_passes_all_input_and_its_end(run_story: RunStory, way: KubectlVariant) -> None:
    """`cat file | kubectl exec -i` ends only if the half-close arrives.

    The file is larger than all buffers in both directions.
    """
    blob = os.urandom(4 * 1024 * 1024)

    async def story(lab: Lab) -> None:
        await lab.run_pod("web")
        code, out, _ = await lab.kubectl(way, "exec", "-i", "web", "--", "cat", stdin=blob)
        assert (code, len(out)) == (0, len(blob)) and out == blob
        assert await lab.kubectl(way, "exec", "-i", "web", "--", "wc", "-c", stdin=b"") == (0, b"0\n", b"")

    run_story(story)


def test_exec_passes_the_size_and_keys_of_a_terminal(run_story: RunStory, way: KubectlVariant) -> None:
    """The terminal passes keys, echo and output. Its size is that of the local terminal."""
    script = (
        "until stty size 2>/dev/null | grep -q '33 101'; do sleep 0.1; done; echo sized; read line; echo got $line;"
        " exit 3"
    )

    async def story(lab: Lab) -> None:
        await lab.run_pod("web")
        ours, theirs = pty.openpty()
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 33, 101, 0, 0))
        async with lab.started(
            way, "exec", "-it", "web", "--", "sh", "-c", script, stdin=theirs, stdout=theirs
        ) as process:
            os.close(theirs)
            await _read_until(ours, b"sized")
            os.write(ours, b"hello\r")
            await _read_until(ours, b"got hello")
            assert await process.wait() == 3
        os.close(ours)

    run_story(story)


async def _read_until(handle: int, wanted: bytes) -> None:
    seen = b""
    while wanted not in seen:
        seen += await asyncio.get_running_loop().run_in_executor(None, os.read, handle, 4096)


def test_attach_uses_the_streams_of_the_container(run_story: RunStory, way: KubectlVariant) -> None:
    async def story(lab: Lab) -> None:
        container = {
            "name": "app",
            "image": "busybox",
            "command": ["sh", "-c", "while read line; do echo said $line; done; sleep 1000"],
            "stdin": True,
        }
        await lab.run_pod("echoing", containers=[{**container, "imagePullPolicy": "IfNotPresent"}])
        async with lab.started(way, "attach", "-i", "echoing") as process:
            process.stdin.write(b"one\n")
            line = b""
            while b"said one" not in line:
                line = await process.stdout.readline()
            assert line == b"said one\n"

    run_story(story)


def test_cp_copies_in_both_directions(run_story: RunStory, way: KubectlVariant) -> None:
    blob = os.urandom(1024 * 1024)

    async def story(lab: Lab) -> None:
        await lab.run_pod("web")
        there, back = lab.directory / "there", lab.directory / "back"
        there.write_bytes(blob)
        assert (await lab.kubectl(way, "cp", str(there), "web:/tmp/blob"))[0] == 0
        assert (await lab.kubectl(way, "cp", "web:/tmp/blob", str(back)))[0] == 0
        assert back.read_bytes() == blob

    run_story(story)


def test_ports_are_forwarded(run_story: RunStory, way: KubectlVariant) -> None:
    """Opens several connections, one after another and at the same time.

    If nothing listens on a port, only this connection fails.
    """

    async def story(lab: Lab) -> None:
        await lab.run_pod("web", "nc -ll -p 8080 -e cat")
        await lab.kubectl(
            way, "exec", "web", "--", "sh", "-c", "until netstat -ltn | grep -q :8080; do sleep 0.1; done"
        )
        async with lab.started(way, "port-forward", "pod/web", ":8080", ":9999") as process:
            ports = []
            while len(ports) < 2:
                found = PORT.search(await process.stdout.readline())
                ports += [int(found[1])] if found else []

            async def echoed(text: bytes) -> bytes:
                reader, writer = await asyncio.open_connection("127.0.0.1", ports[0])
                writer.write(text)
                answer = await reader.readexactly(len(text))
                writer.close()
                await writer.wait_closed()
                return answer

            assert await echoed(b"hello") == b"hello"
            texts = [bytes([65 + i]) * 100_000 for i in range(4)]
            assert await asyncio.gather(*(echoed(text) for text in texts)) == texts
            _, writer = await asyncio.open_connection("127.0.0.1", ports[1])
            writer.write(b"x")
            said = b""
            while b"9999" not in said:  # kubectl can also report errors of connections that have ended
                said = await process.stderr.readline()
                assert said, "kubectl ended"
            writer.close()

    run_story(story)


def test_errors_are_printed(run_story: RunStory, way: KubectlVariant) -> None:
    async def story(lab: Lab) -> None:
        await lab.run_pod("two", FOREVER, FOREVER)
        code, _, err = await lab.kubectl(way, "exec", "two", "-c", "none", "--", "true")
        assert code == 1 and b"container" in err and b"none" in err
        # Docker sends its error as output of the command.
        code, out, err = await lab.kubectl(way, "exec", "two", "-c", "app", "--", "no-such-program")
        assert code != 0 and b"no-such-program" in out + err
        code, _, err = await lab.kubectl(way, "exec", "absent", "--", "true")
        assert code == 1 and b'pods "absent" not found' in err

    run_story(story)


def test_logs_are_limited_and_selected(run_story: RunStory, way: KubectlVariant) -> None:
    async def story(lab: Lab) -> None:
        await lab.run_pod("talking", f"for i in 1 2 3; do echo line $i; done; {FOREVER}", f"echo other; {FOREVER}")
        for container, last in (
            ("app", b"line 3\n"),
            ("app1", b"other\n"),
        ):  # a running container can still have no log
            async with lab.started(way, "logs", "-f", "talking", "-c", container) as process:
                said = b""
                while said != last:
                    said = await process.stdout.readline()
                    assert said, "kubectl ended"
        assert await lab.kubectl(way, "logs", "talking", "-c", "app") == (0, b"line 1\nline 2\nline 3\n", b"")
        assert (await lab.kubectl(way, "logs", "talking", "-c", "app", "--tail=1"))[1] == b"line 3\n"
        stamped = (await lab.kubectl(way, "logs", "talking", "-c", "app1", "--timestamps"))[1]
        assert re.fullmatch(rb"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d+\S+ other\n", stamped)
        code, _, err = await lab.kubectl(way, "logs", "talking", "-c", "app", "--previous")
        assert code == 1 and b'previous terminated container "app" in pod "talking" not found' in err

    run_story(story)


def test_logs_are_followed(run_story: RunStory, way: KubectlVariant) -> None:
    async def story(lab: Lab) -> None:
        await lab.run_pod("talking", "echo first; while [ ! -e /tmp/go ]; do sleep 0.1; done; echo second; sleep 1000")
        async with lab.started(way, "logs", "-f", "talking") as process:
            assert await process.stdout.readline() == b"first\n"
            await lab.kubectl(way, "exec", "talking", "--", "touch", "/tmp/go")
            assert await process.stdout.readline() == b"second\n"

    run_story(story)


def test_the_proxy_to_a_node_checks_the_kubelets_certificate(
    run_story: RunStory, way: KubectlVariant, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The proxy connects to the node's address, and the certificate of this kubelet contains the address."""
    monkeypatch.setattr(streaming_proxy, "is_proxyable", lambda host: True)

    async def story(lab: Lab) -> None:
        assert await lab.kubectl(way, "get", "--raw", f"/api/v1/nodes/{NODE}/proxy/healthz") == (0, b"ok", b"")

    run_story(story)
