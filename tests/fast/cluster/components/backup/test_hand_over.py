"""The copies on a machine that leaves reach another one whole, and replace none there."""

import hashlib
import socket
import threading
from contextlib import ExitStack
from datetime import UTC, datetime

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.backup import stores
from k8sfromscratch.components.backup.agent import server
from k8sfromscratch.components.backup.agents import Agent
from k8sfromscratch.components.backup.config import AgentFlags
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.components.backup.hand_over import KINDS, hand_over

REPOSITORY = "volumes-00/pvc-a"


class Machines:
    """`leaving` stores the copies of a volume on `node`. `node` has more room than `other`."""

    def __init__(self, folder, stack):
        self.folder = folder
        self.rooms = {"leaving": 2**30, "node": 2**32, "other": 2**30}
        key = pki.make_key()
        spec = pki.Spec("node", usages=("server",), ip_addresses=("127.0.0.1",))
        (folder / "key").write_bytes(pki.key_pem(key))
        (folder / "crt").write_bytes(pki.certificate_pem(pki.issue(spec, key, None, datetime.now(UTC))))
        (folder / "agent").write_text("the key")
        self.agents = {name: self._start(name, stack) for name in self.rooms}

    def _start(self, name, stack):
        files = {"key_file": "agent", "tls_cert_file": "crt", "tls_private_key_file": "key", "destination": name}
        flags = AgentFlags(**{flag: str(self.folder / file) for flag, file in files.items()})
        agent = stack.enter_context(server.Agent(flags, socket.create_server(("127.0.0.1", 0))))
        threading.Thread(target=agent.serve_forever, args=(0.01,)).start()
        stack.callback(agent.shutdown)
        return Agent(name, *agent.socket.getsockname(), str(self.folder / "crt"), "the key")

    def fill(self, name, text, repository=REPOSITORY, size_bytes=1):
        self.agents[name].write_part(repository, "config", text)
        for kind in KINDS:
            content = text + kind.encode() + bytes(size_bytes if kind == "data" else 0)
            self.agents[name].write_part(repository, f"{kind}/{hashlib.sha256(content).hexdigest()}", content)

    def read(self, name):
        root = self.folder / name
        return {file.relative_to(root): file.read_bytes() for file in root.rglob("*") if file.is_file()}

    def hand_over(self):
        holders = {name: self.agents[name] for name in ("node", "other")}
        return hand_over(self.agents["leaving"], holders, "volumes-00", {"pvc-a": "node"})


@pytest.fixture
def machines(tmp_path, monkeypatch):
    with ExitStack() as stack:
        machines = Machines(tmp_path, stack)
        monkeypatch.setattr(stores, "measure_room", lambda folder: machines.rooms[folder.name])
        yield machines


def test_the_copies_go_to_another_machine_than_their_volume(machines):
    machines.fill("leaving", b"first", size_bytes=20 * 2**20)
    own = machines.read("leaving")
    machines.fill("leaving", b"of another cluster", "volumes-11/pvc-a")
    assert machines.hand_over() == {"pvc-a": "other"}
    assert (machines.read("other"), machines.read("node")) == (own, {})


def test_the_copies_of_an_earlier_holder_remain(machines):
    machines.fill("leaving", b"first")
    machines.fill("other", b"earlier")
    earlier = machines.read("other")
    assert machines.hand_over() == {"pvc-a": "node"}
    assert (machines.read("other"), machines.read("node")) == (earlier, machines.read("leaving"))


@pytest.mark.parametrize("writes", range(5))
def test_an_interrupted_run_shows_no_snapshot_and_continues(machines, monkeypatch, writes):
    machines.fill("leaving", b"first")
    write, allowed = Agent.write_part, iter(range(writes))
    with monkeypatch.context() as patch, pytest.raises(StopIteration):
        patch.setattr(Agent, "write_part", lambda *arguments: (next(allowed), write(*arguments)))
        machines.hand_over()
    assert not machines.agents["other"].has_files(REPOSITORY, "snapshots")
    machines.hand_over()
    assert machines.read("other") == machines.read("leaving")


def test_each_machine_says_why_it_takes_no_copies(machines):
    machines.fill("leaving", b"first")
    machines.fill("node", b"earlier")
    machines.rooms["other"] = 1
    with pytest.raises(BackupError, match="pvc-a: node has other copies of this volume; other has no room"):
        machines.hand_over()
