"""The apiserver that slow clients connect to: a process on loopback, or that of the running lab."""

import http.client
import os
import re
import shutil
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path

import orjson

from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.layout import API_PORT
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.nspawn import cgroups
from k8sfromscratch.provisioning.providers.table import provider_for
from k8sfromscratch.provisioning.shell import run
from tests.support.programs.installed import Master, install_master
from tests.support.programs.ports import free_port
from tests.support.slow_clients.cases import TENANTS

HOST = "127.0.0.1"
TOKENS = ["admin,admin,1,system:masters", "node,system:node:a,2,system:nodes"]
TOKENS += [f"{name},{name},{name},editors" for name in ("neighbor", *TENANTS)]
WITHOUT_COLLECTOR = "import gc, runpy; gc.enable = gc.disable; runpy.run_module('k8sfromscratch.components.apiserver', run_name='__main__')"
_pause = threading.Event().wait


@dataclass
class Apiserver:
    host: str
    port: int
    pid: int
    ca_file: Path
    tokens: Mapping[str, str]
    """By the name of the user."""
    read_log: Callable[[], str]
    store_pids: Sequence[int] = ()
    """The process of etcd, if the test has started it."""

    def __post_init__(self) -> None:
        self.tls = {protocol: ssl.create_default_context(cafile=self.ca_file) for protocol in ("http/1.1", "h2")}
        self.tls["h2"].set_alpn_protocols(["h2"])

    def connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self.host, self.port, context=self.tls["http/1.1"], timeout=60)

    def send(self, method: str, path: str, body: object = None, user: str = "admin") -> bytes:
        """Sends a request on a new connection. Raises OSError, also for an error status."""
        with closing(self.connect()) as connection:
            headers = {"Authorization": f"Bearer {self.tokens[user]}", "Content-Type": "application/json"}
            connection.request(method, path, None if body is None else orjson.dumps(body), headers)
            response = connection.getresponse()
            if response.status >= 300:
                raise OSError(f"{method} {path}: {response.status} {response.read(200)!r}")
            return response.read()

    def grant_namespace(self, namespace: str) -> None:
        """Allows the neighbor and the tenants everything in a namespace."""
        binding = {
            "metadata": {"name": "editors"},
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "Group", "name": "editors"}],
        }
        self.send("POST", f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/rolebindings", binding)

    def read_times_s(self) -> tuple[float, float]:
        """Returns the clock, and the processor time of the apiserver's event loop."""
        user, system = Path(f"/proc/{self.pid}/task/{self.pid}/stat").read_text().split()[13:15]
        return time.monotonic(), (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def read_mb(self, field: str) -> float:
        return int(Path(f"/proc/{self.pid}/status").read_text().partition(f"{field}:")[2].split()[0]) * 1024 / 1e6


@cache
def _read_known_flags(python: str, checkout: Path) -> list[str]:
    command = [python, "-m", "k8sfromscratch.components.apiserver", "--help"]
    return re.findall(r"--[\w-]+", subprocess.check_output(command, cwd=checkout, text=True))


@contextmanager
def run_apiserver(folder: Path, program: str = WITHOUT_COLLECTOR, checkout: Path | None = None) -> Iterator[Apiserver]:
    """Runs the Python code `program` as the apiserver, with a new etcd. Later calls with this folder reuse its keys.

    With `checkout`, both run from that folder and its .venv, and the apiserver gets only the flags that it knows.
    """
    master = Master(folder / "master")
    if not master.ca_file.exists():
        install_master(master.root)
    tokens = {name: name for name in ("admin", "node", "neighbor", *TENANTS)}
    port, store, peer = free_port(), f"http://{HOST}:{free_port()}", f"http://{HOST}:{free_port()}"
    (folder / "tokens").write_text("\n".join(TOKENS))
    etcd = ["-m", "k8sfromscratch.components.etcd", "--name=a", f"--data-dir={folder}/etcd"]
    etcd += [f"--listen-client-urls={store}", f"--advertise-client-urls={store}", f"--listen-peer-urls={peer}"]
    etcd += [f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=a={peer}"]
    python = sys.executable
    flags = master.apiserver_argv(store, port, folder / "tokens")
    if checkout:
        python = str(checkout / ".venv/bin/python")
        flags = [flag for flag in flags if flag.partition("=")[0] in _read_known_flags(python, checkout)]
    with (folder / "log").open("wb") as log, ExitStack() as stack:
        stack.callback(shutil.rmtree, folder / "etcd", ignore_errors=True)
        pids = []
        for argv in (etcd, ["-c", program, *flags]):
            process = stack.enter_context(subprocess.Popen([python, *argv], stderr=log, cwd=checkout))
            stack.callback(process.kill)
            pids.append(process.pid)
        server = Apiserver(HOST, port, pids[1], master.ca_file, tokens, (folder / "log").read_text, pids[:1])
        for _ in range(600):
            with suppress(OSError):
                server.send("GET", "/readyz")
                break
            _pause(0.2)
        else:
            raise SystemExit(f"the apiserver has not started:\n{(folder / 'log').read_text()[-3000:]}")
        yield server


@contextmanager
def use_lab() -> Iterator[Apiserver]:
    """Yields the first apiserver of an nspawn lab. Users are service accounts, which stay in the lab."""
    provider = provider_for(load_spec(), StateDirectory.of_lab())
    api, master, tokens = Api(provider.kubeconfig), provider.spec.machines[0], {}
    for user in ("admin", "node", "neighbor", *TENANTS):
        namespace = "kube-system" if user == "node" else user  # its accounts have the budget of nodes
        if user != "node":
            api.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        accounts, named = f"/api/v1/namespaces/{namespace}/serviceaccounts", {"metadata": {"name": user}}
        api.request("POST", accounts, named)
        subjects = [{"kind": "ServiceAccount", "namespace": namespace, "name": user}]
        binding = named | {"roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}, "subjects": subjects}
        api.request("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding)
        tokens[user] = api.request("POST", f"{accounts}/{user}/token", {"spec": {}})["status"]["token"]
    (pid,) = cgroups.processes(provider.qualify(master.name)) & {
        *map(int, run(["pgrep", "-x", "kube-apiserver"]).split())
    }
    journal = partial(run, provider.access(master).argv(f"journalctl -u kube-apiserver --since=@{int(time.time())}"))
    yield Apiserver(str(master.address), API_PORT, pid, provider.state_directory.path / "pki/ca.crt", tokens, journal)
    if evicted := api.list_items("/api/v1/events?fieldSelector=reason=Evicted"):
        raise SystemExit(f"FAILED pods were evicted: {[event['message'] for event in evicted]}")
