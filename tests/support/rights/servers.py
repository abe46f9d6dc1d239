"""Runs an apiserver and its etcd on loopback. No controllers run, so only requests change the objects."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.support.oracle.upstream import find_programs
from tests.support.programs.etcd_process import EtcdProcess
from tests.support.programs.installed import install_master
from tests.support.programs.ports import free_port
from tests.support.rights.world import TOKENS


class Server(NamedTuple):
    process: subprocess.Popen[bytes]
    url: str
    etcd_url: str
    logs: Path
    """The folder of the audit logs and of the process's `output`."""


OURS = (sys.executable, "-m", "k8sfromscratch.components.apiserver")


def find_upstream() -> tuple[str, ...]:
    # These features need a newer etcd than Debian's.
    return str(find_programs() / "kube-apiserver"), "--feature-gates=WatchList=false,SizeBasedListCostEstimate=false"


@contextmanager
def run_server(folder: Path, command: tuple[str, ...], *, has_upstream_etcd: bool = False) -> Iterator[Server]:
    """Starts `command` with the flags that the roles install, including the audit log and encryption."""
    master, port, tokens = install_master(folder), free_port(), folder / "tokens.csv"
    tokens.write_text(TOKENS)
    logs = folder / "var/log/kube-apiserver"
    with EtcdProcess(folder / "etcd", upstream=has_upstream_etcd) as etcd, (logs / "output").open("wb") as output:
        etcd_url = f"http://{etcd.endpoint}"
        argv = [*command, *master.apiserver_argv(etcd_url, port, tokens), "--enable-bootstrap-token-auth=true"]
        with subprocess.Popen(argv, stdout=output, stderr=output, cwd=folder) as process:
            try:
                yield Server(process, f"https://127.0.0.1:{port}", etcd_url, logs)
            finally:
                process.terminate()
