"""`kfs run`: containers in the foreground."""

import os
import pty
import resource
import signal
import subprocess
from pathlib import Path

import pytest

from tests.support.cluster.native_runtime.fixtures import command


def test_a_container_has_its_own_processes_files_and_names(run) -> None:
    script = "ps | wc -l; hostname; ls /; cat /proc/self/cgroup | cut -d: -f3 | sort -u; mknod /x b 7 0; cat /x"
    done = run("--rm", "--network=none", "box", script)
    processes, hostname, *files, group = done.stdout.split()
    assert int(processes) < 6
    assert hostname != os.uname().nodename
    assert (files, group) == (["bin", "dev", "etc", "proc", "sys", "tmp"], "/")
    assert "'/x': Permission denied" in done.stderr, "a container cannot open devices that it creates"


def test_arguments_input_and_exit_code(run, tmp_path: Path) -> None:
    (tmp_path / "data").write_text("42")
    options = ("-i", "-e", "A=1", "-u", "12:34", "-w", "/tmp", "-v", f"{tmp_path / 'data'}:/data:ro")
    script = 'cat; echo "$A $GREETING $(id -u) $(id -g) $PWD $(cat /data)"; echo bad >&2; exit 7'
    done = run(*options, "-e", "GREETING", "box", script, input="typed\n", env={**os.environ, "GREETING": "hi"})
    assert (done.stdout, done.stderr, done.returncode) == ("typed\n1 hi 12 34 /tmp 42\n", "bad\n", 7)


def test_limits_and_rights(run) -> None:
    assert run("-m", "20m", "box", "tail /dev/zero").returncode == 137
    script = "unshare -m true; echo 1 > /proc/sys/kernel/panic; mount -t tmpfs none /tmp; grep -E 'CapEff|Seccomp:' /proc/self/status"
    done = run("box", script)
    assert done.stdout.split() == ["CapEff:", "00000000a80425fb", "Seccomp:", "2"]
    assert len(done.stderr.splitlines()) == 3


def test_a_container_does_not_inherit_the_shells_soft_limit_for_open_files(run) -> None:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    done = run(
        "box", "ulimit -n; ulimit -Hn", preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (512, hard))
    )
    assert done.stdout.split() == [str(min(hard, 1048576))] * 2


def test_errors_name_the_remedy(run, tmp_path: Path) -> None:
    absent = run("localhost:1/absent:1")
    assert (absent.returncode, "connection refused" in absent.stderr) == (125, True)
    assert "docker save localhost:1/absent:1 > image.tar" in absent.stderr
    (tmp_path / "text").write_text("no archive")
    assert len(run(tmp_path / "text").stderr.splitlines()) == 1
    assert "is not an archive of images" in run(tmp_path / "text").stderr
    assert "there is no file absent.tar" in run("absent.tar").stderr
    mounted = run("-v", f"{tmp_path}:/bin/busybox", "box")
    assert "a directory cannot be mounted at /bin/busybox" in mounted.stderr
    assert "working directory" not in run("-w", "/proc/self/fd/9", "box", "true").stderr


def test_programs_that_do_not_start_have_the_exit_codes_of_shells(run, tmp_path: Path) -> None:
    (tmp_path / "script").write_text("#!/absent/python\n")
    (tmp_path / "script").chmod(0o755)
    (tmp_path / "text").write_text("")
    expected = {"absent": (127, "not found"), "/files/script": (127, "interpreter"), "/files/text": (126, "denied")}
    for program, (code, reason) in expected.items():
        done = run("-v", f"{tmp_path}:/files", "plain", program)
        assert (done.returncode, reason in done.stderr) == (code, True), done.stderr


def test_a_container_gets_nothing_of_the_runtime(run, tmp_path: Path) -> None:
    """Neither open files, nor ignored signals. The runtime executes no Python file of the working directory."""
    (tmp_path / "array.py").write_text("raise SystemExit('loaded by root')")
    done = run("plain", "grep", "SigIgn", "/proc/self/status", cwd=tmp_path)
    ignored = int(done.stdout.split()[1], 16)
    # The C library reserves signals 32 and 33, and no program can reset them.
    assert ignored & 0x7FFF_FFFF == 0, done.stdout + done.stderr
    assert run("plain", "ls", "/proc/self/fd").stdout.split() == ["0", "1", "2", "3"], "3 is the listed directory"


def test_output_that_is_longer_than_the_input(run) -> None:
    """The container reads no more input until its output is read."""
    done = run("-i", "plain", "hexdump", "-v", "-C", input="\0" * 8_000_000)
    assert len(done.stdout) == 8_000_000 // 16 * 79 + 9


def test_the_container_ends_with_the_reader_of_its_output(store: Path) -> None:
    with subprocess.Popen(command(store, "plain", "yes"), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout is not None and process.stderr is not None
        assert process.stdout.read(2) == b"y\n"
        process.stdout.close()
        assert (process.wait(60), process.stderr.read()) == (128 + signal.SIGPIPE, b"")
    assert os.listdir(store / "root" / "runs") == []


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signals_reach_the_program(store: Path, number: signal.Signals) -> None:
    script = f"trap 'echo got; exit 3' {number}; echo ready; while :; do sleep 0.05; done"
    with subprocess.Popen(command(store, "box", script), stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n"
        process.send_signal(number)
        assert (process.stdout.read(), process.wait()) == ("got\n", 3)


def test_a_terminal(store: Path) -> None:
    own, others = pty.openpty()
    with subprocess.Popen(
        command(store, "-it", "box", "tty; read x; echo got $x"), stdin=others, stdout=others
    ) as process:
        os.close(others)
        received = b""
        while b"got typed" not in received:
            received += os.read(own, 1000)
            if b"/dev/pts/0" in received and b"typed" not in received:
                os.write(own, b"typed\r")
        assert process.wait() == 0
    os.close(own)


def test_the_next_run_deletes_what_a_killed_one_left(store: Path, run) -> None:
    with subprocess.Popen(
        command(store, "box", "echo ready; sleep 1000"), stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n"
        (left,) = os.listdir(store / "root" / "runs")
        process.kill()
    run("box", "true")
    assert not Path(f"/sys/fs/cgroup/memory/kfs/{left}").exists()
    assert not Path(f"/sys/fs/cgroup/kfs/{left}").exists()
