"""Helpers that several tests share. Subject: machine tool, members."""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock, patch

import pytest

from k8sfromscratch.components.backup.etcd_tool import EtcdError
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.machine_tool import members
from k8sfromscratch.machine_tool.waiting import Clock
from k8sfromscratch.provisioning.connections.installation import parse_etcd
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.provisioning.members import etcd_steps
from k8sfromscratch.provisioning.model.decisions.topology import Etcd, EtcdData, MachineState, Role, Topology
from tests.support.programs.etcd_cluster import until

NETWORK = f"127.{64 + os.getpid() // 256 % 128}.{os.getpid() % 256}"
"""The ports are fixed, so each test process has its own addresses."""
TIMEOUT_FACTOR = 3


class Killed(Exception):
    pass


@dataclass
class Box:
    address: str
    data: Path
    role: Role = Role.MASTER
    process: subprocess.Popen[bytes] | None = None
    listens: str = ""

    def stop(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
        self.process = None


class Processes:
    """The members, and the parts of an `ObservedCluster` that the steps use."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.boxes, self.effects = folder, {}, []
        self.survivors = 0
        """Number of effects after which the run is not killed."""
        peer = {"name": "peer", "authority": "ca", "common_name": "peer", "usages": ["server", "client"]}
        peer["ip_addresses"] = [f"{NETWORK}.{number}" for number in range(1, 10)]
        spec = {"authorities": [{"name": "ca", "common_name": "ca"}], "certificates": [peer]}
        ensure(folder / "pki", PkiSpec.model_validate(spec), datetime.now(UTC))

    def add(self, *numbers: int) -> None:
        self.boxes |= {f"m{number}": Box(f"{NETWORK}.{number}", self.folder / f"m{number}") for number in numbers}

    def enter(self, box: Box) -> AbstractContextManager[object]:
        """Lets the machine tool run as on the member's machine."""
        return patch.multiple(
            members,
            CERTIFICATES=self.folder / "pki",
            DATA=box.data,
            LOCAL=box.listens or box.address,
            TIMEOUT_FACTOR=TIMEOUT_FACTOR,
        )

    def call(self, box: Box, method: str, request: Any, response: Any) -> Any:
        """Returns None if the member rejects the request."""
        try:
            with self.enter(box):
                return members._call(method, request, response)
        except EtcdError:
            return None

    def converge(self, *, with_removals: bool) -> None:
        masters = [
            SimpleNamespace(name=name, remote=MemberRemote(self, name), member_files=(), pending=Mock())
            for name in self.boxes
        ]
        deployment = Mock(masters=masters, clock=Clock(), data=Mock(timeout_factor=TIMEOUT_FACTOR))
        remotes = {(each.name, self.boxes[each.name].address): each.remote for each in masters}

        def read_again(*, with_nodes: bool) -> SimpleNamespace:
            return SimpleNamespace(deployment=deployment, topology=self.observe(), get_master=lambda *key: remotes[key])

        with patch.object(etcd_steps, "record_departure"):
            etcd_steps.converge(Mock(deployment=deployment, read_again=read_again), with_removals=with_removals)

    def observe(self) -> Topology:
        machines, views = [], []
        for name, box in self.boxes.items():
            with self.enter(box):
                described = members.describe()
            data, view = EtcdData(*described.get("identity", (0, 0))), parse_etcd(described)
            views += [view] if view else []
            held = data if (box.data / "db").exists() else None
            found = {"is_read": True, "is_usable": True, "data": held, "is_etcd_started": box.process is not None}
            machines.append(MachineState(name, box.address, box.role, **found))
        return Topology(tuple(machines), views[0] if views else None, may_prune=True)

    def end(self, effect: str) -> None:
        self.effects.append(effect)
        self.survivors -= 1
        if self.survivors < 0:
            raise Killed

    def launch(self, name: str, variables: Mapping[str, str]) -> None:
        """Starts the member with the variables of the real unit."""
        box, pki = self.boxes[name], self.folder / "pki"
        box.stop()
        unit = render("systemd/etcd.service.j2", **dict.fromkeys(UNIT_VALUES, ""))
        (defaults,) = (
            line.split("=", 1)[1] for line in unit.splitlines() if line.startswith("Environment=ETCD_INITIAL")
        )
        flags = [f"--name={name}", f"--data-dir={box.data}", "--election-timeout=2000", "--unsafe-no-fsync"]
        flags += [f"--{flag}-client-urls=https://{box.address}:2379" for flag in ("listen", "advertise")]
        flags += [f"--{flag}-peer-urls=https://{box.address}:2380" for flag in ("listen", "initial-advertise")]
        for prefix in ("--", "--peer-"):
            flags += [f"{prefix}cert-file={pki}/peer.crt", f"{prefix}key-file={pki}/peer.key"]
            flags += [f"{prefix}trusted-ca-file={pki}/ca.crt", f"{prefix}client-cert-auth"]
        environment = os.environ | dict(word.split("=", 1) for word in defaults.split()) | dict(variables)
        with (self.folder / f"{name}.log").open("ab") as log:
            command = [sys.executable, "-m", "k8sfromscratch.components.etcd", *flags]
            box.process, box.listens = subprocess.Popen(command, env=environment, stderr=log), box.address

    def deploy(self) -> list[str]:
        """Repeats the run until one ends. Returns the effects."""
        self.effects = []
        while True:
            # A step with two effects is killed between them at its first attempt.
            is_retry = self.effects[-2:] == ["add", "remove"] or (self.effects[-1:] == ["start"] and self._is_moving())
            self.survivors = int(is_retry)
            try:
                self.converge(with_removals=True)
                return self.effects
            except Killed:
                until(lambda: self.observe().etcd, f"a quorum after {self.effects}")

    def _is_moving(self) -> bool:
        addresses = {member.address for member in self.observe().etcd.members}
        return any(box.process and box.address not in addresses for box in self.boxes.values())

    def wait_for_voters(self, *names: str) -> Etcd:
        def find() -> Etcd | None:
            etcd = self.observe().etcd
            found = etcd and {(each.name, each.address, each.is_healthy, each.is_learner) for each in etcd.members}
            return etcd if found == {(name, self.boxes[name].address, True, False) for name in names} else None

        return until(find, f"the voters {names}")


class MemberRemote:
    """The calls of `Remote` for etcd, on one member's process."""

    def __init__(self, processes: Processes, name: str) -> None:
        self._processes, self._name, self._box = processes, name, processes.boxes[name]

    def _change(self, function: Callable[..., Any], *arguments: object) -> Any:
        with self._processes.enter(self._box):
            result = function(*arguments)
        self._processes.end(function.__name__)
        return result

    def add_member(self, address: str) -> str:
        return self._change(members.add, address)

    def promote_member(self, member: int) -> None:
        self._change(members.promote, member)

    def move_member(self, member: int, address: str) -> None:
        self._change(members.move, member, address)

    def elect_member(self, member: int, leader_address: str) -> None:
        self._change(members.elect, member, leader_address)

    def remove_member(self, member: int) -> None:
        self._change(members.remove, member)

    def start_member(self, files: object, variables: Mapping[str, str]) -> None:
        self._processes.launch(self._name, variables)
        if variables:
            self.wait_for_member()  # the test's next run does not expect a member that is still loading
        self._processes.end("start")

    def wait_for_member(self) -> None:
        with self._processes.enter(self._box):
            members.wait(str(self._box.process.pid))

    def discard_member(self) -> None:
        self._box.stop()
        shutil.rmtree(self._box.data)
        self._processes.end("discard")


UNIT_VALUES = ("description", "inputs", "command", "is_upstream", "ca_file", "argv", "start_s", "stop_s", "watchdog_s")


@pytest.fixture
def masters(tmp_path: Path) -> Iterator[Processes]:
    processes = Processes(tmp_path)
    yield processes
    for box in processes.boxes.values():
        box.stop()
