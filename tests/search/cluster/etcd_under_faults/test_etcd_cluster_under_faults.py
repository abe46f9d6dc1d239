"""Runs a real etcd cluster of three members under faults, and checks linearizability, watches and leases.

`tests.support.etcd_checker` injects the faults: killed and paused members, interrupted connections, full disks. By default,
the test runs one round of each fault with a fixed seed. `make soak` has `KFS_CHECKER_ROUNDS` rounds for each of
`KFS_CHECKER_SEEDS` seeds. It also checks upstream's etcd, to make sure that the checker reports no false errors.
"""

import contextlib
import os
import select
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.linux.processes import open_pidfd
from tests.support.seeds import list_seeds

ROUNDS = os.environ.get("KFS_CHECKER_ROUNDS", "1")
SEEDS = int(os.environ.get("KFS_CHECKER_SEEDS", "1"))
TRIES_MAX = 5
SERVERS = ("ours", "upstream") if "KFS_CHECKER_ROUNDS" in os.environ else ("ours",)


@pytest.fixture
def check(needs: Callable[..., None], tmp_path: Path) -> Callable[..., subprocess.CompletedProcess[str]]:
    def run(*words: str) -> subprocess.CompletedProcess[str]:
        needs("etcd", "ip", "nft", "unshare", "mount", root=True)
        command = [sys.executable, "-m", "tests.support.etcd_checker", "--logs", str(tmp_path), *words]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    return run


@pytest.mark.parametrize("seed", [seed + 1 for seed in list_seeds(SEEDS)])
@pytest.mark.parametrize("server", SERVERS)
def test_the_cluster_stays_consistent_under_faults(
    check: Callable[..., subprocess.CompletedProcess[str]], server: str, seed: int
) -> None:
    done = check("--seed", str(seed), "--rounds", ROUNDS, *(["--upstream"] if server == "upstream" else []))
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"
    assert "no fault found" in done.stdout


def test_the_checker_finds_reads_that_are_not_linearizable(
    check: Callable[..., subprocess.CompletedProcess[str]],
) -> None:
    """Sends serializable reads and checks them like linearizable ones.

    A member without connection to the others returns old values.

    Each seed finds such a read only with some probability, so the test tries several.
    """
    for seed in range(1, TRIES_MAX + 1):
        done = check("--upstream", "--pretend", "--only", "isolate", "--seed", str(seed))
        if done.returncode:
            break
    assert done.returncode == 1, f"{done.stdout}{done.stderr}"
    assert "the operation started after revision" in done.stdout


def test_a_killed_run_leaves_no_processes_and_mounts(needs: Callable[..., None]) -> None:
    """Members, namespaces and mounts end with the process that created them. Nobody could find them later."""
    needs("etcd", "ip", "nft", "unshare", "mount", root=True)
    command = [sys.executable, "-m", "tests.support.etcd_checker", "--upstream"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as running:
        assert running.stderr is not None
        assert "all members respond" in running.stderr.readline()
        of_run = [fd for pid in _descendants(running.pid) for fd in _opened(pid)]
        assert len(of_run) >= 4
        running.kill()
        for each in of_run:
            assert select.select([each], [], [], 100)[0], "a member still runs"
            os.close(each)
    assert "etcd-checker" not in Path("/proc/mounts").read_text()


def _descendants(pid: int) -> list[int]:
    """Returns all running descendants of a process. Processes that end during the search are ignored."""
    children: list[int] = []
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for task in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                children += map(int, (task / "children").read_text().split())
    return [each for child in children for each in (child, *_descendants(child))]


def _opened(pid: int) -> list[int]:
    try:
        return [open_pidfd(pid)]
    except ProcessLookupError:
        return []
