"""Shared code of the benchmarks: processes, their resource usage, and medians of alternating runs.

Virtual machines differ in speed by a factor of two. Ratios vary by a fifth from run to run. Outside of labs, our
servers run with the system's Python if it has the version of `.venv`. An interpreter that was compiled without
optimizations needs a sixth more time. With etcd 3.4, kube-apiserver logs time-outs. With mypyc, most of our busiest
code still needs more than 0.9 times the processor time.
"""

import contextlib
import os
import socket
import statistics
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).parent.parent
SITE_PACKAGES = [path for path in sys.path if path.endswith("site-packages")]
STOP_S = 30.0

Figures = dict[str, float]


def medians_of(runs: Sequence[Figures]) -> Figures:
    """A figure's median is that of the runs that have it."""
    names = dict.fromkeys(name for run in runs for name in run)
    return {name: statistics.median(run[name] for run in runs if name in run) for name in names}


def server_python() -> list[str]:
    """Returns the command of the Python that runs our servers: the system's, if it has the same version as this one,
    because provisioned machines use it. Many development machines have a Python that was compiled without optimizations
    and needs a sixth more time.

    It keeps compiled modules, as an installed package does. Some development machines turn this off, and each start then
    compiles all modules, which doubles its time.
    """
    system, here = Path("/usr/bin/python3"), sys.version_info[:2]
    same = (
        system.exists()
        and subprocess.run([system, "-c", f"import sys; sys.exit(sys.version_info[:2] != {here})"]).returncode == 0
    )
    paths = [f"PYTHONPATH={os.pathsep.join([str(REPOSITORY), *SITE_PACKAGES])}"] if same else []
    compiled = ["--unset=PYTHONDONTWRITEBYTECODE", f"PYTHONPYCACHEPREFIX={REPOSITORY / '.cache' / 'bytecode'}"]
    return ["env", *compiled, *paths, str(system) if same else sys.executable]


@contextlib.contextmanager
def process(argv: Sequence[str], log: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a program until the block ends."""
    started = subprocess.Popen(argv, stdout=log, stderr=log)
    try:
        yield started
    finally:
        started.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            started.wait(STOP_S)
        started.kill()
        started.wait()


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def cpu_s(pid: int, *, with_children: bool = False) -> float:
    """Returns the processor time that a process has used: all threads, user and system. Only ended children can count."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11 : 15 if with_children else 13])) / os.sysconf("SC_CLK_TCK")


def rss_mb(pid: int, field: str = "VmRSS") -> float:
    status = Path(f"/proc/{pid}/status").read_text()
    return next(int(line.split()[1]) / 1024 for line in status.splitlines() if line.startswith(f"{field}:"))


def total_memory_mb(pids: Sequence[int]) -> float:
    """Returns the resident memory of several processes. Unlike in a sum of `rss_mb`, a shared library counts once."""
    own_kb, mapping = 0, ""
    files_kb: dict[str, int] = {}
    for pid in pids:
        for line in Path(f"/proc/{pid}/smaps").read_text().splitlines():
            name, *words = line.split()
            if not name.endswith(":"):
                mapping = " ".join(words[1:4])  # offset, device and inode
            elif name == "Rss:":
                resident_kb = int(words[0])
            elif name == "Anonymous:":
                own_kb += int(words[0])
                files_kb[mapping] = max(files_kb.get(mapping, 0), resident_kb - int(words[0]))
    return (own_kb + sum(files_kb.values())) / 1024


def children_cpu_s() -> float:
    """Returns the processor time of this process's ended child processes, which are the load generators."""
    spent = os.times()
    return spent.children_user + spent.children_system
