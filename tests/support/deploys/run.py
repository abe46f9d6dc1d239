"""Runs roles, procedures and deploy.py with the real pyinfra on simulated hosts.

    master = SimulatedHost("master-1", "192.0.2.11", ["masters"], cluster_data(folder))
    run_role(etcd, master)        one role on one host; returns its commands
    run_cluster([master])         all roles of deploy.py
    run_deploy(function, hosts)   any deploy

Only the connection to each host and the control host's artifacts are replaced.
"""

import sys
import time
import traceback
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from types import FrameType, SimpleNamespace
from typing import Any
from unittest.mock import patch

import gevent
import pyinfra
from pyinfra.api import Config, Inventory, State
from pyinfra.api.connect import connect_all, disconnect_all
from pyinfra.api.exceptions import ConnectError
from pyinfra.api.operations import run_ops
from pyinfra.api.state import StateStage
from pyinfra.connectors.base import BaseConnector
from pyinfra.connectors.ssh import SSHConnector
from pyinfra.connectors.util import CommandOutput
from pyinfra.context import ctx_config, ctx_host, ctx_inventory, ctx_state

from k8sfromscratch import deploy
from k8sfromscratch.provisioning.artifacts import build, mirror
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.connections.installation import Installation, MasterInstallation
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Check, Survey
from k8sfromscratch.provisioning.connections.shared_calls import SharedState
from k8sfromscratch.provisioning.connections.shell import Presence, Shell
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.operations import session
from k8sfromscratch.provisioning.operations.decorators import procedure
from k8sfromscratch.provisioning.rollout.rollout import roll_out
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.fake_machines.artifacts import build_artifacts

ARTIFACTS = build_artifacts()


def cluster_data(directory: Path, **settings: Any) -> dict[str, Any]:
    """Returns the data that a complete inventory has for each host. The keys are in `directory`."""
    return ClusterSettings.model_validate(settings).build_host_data("test", "192.0.2.11", directory)


def build_hosts(data: dict[str, Any], masters: int = 1, workers: int = 1) -> list[SimulatedHost]:
    """Returns the masters, and then the workers. They share `data`."""
    return [
        SimulatedHost(f"{kind}-{number}", f"192.0.2.{first + number}", [f"{kind}s"], data)
        for kind, first, count in (("master", 10, masters), ("worker", 100, workers))
        for number in range(1, count + 1)
    ]


class _Connector(BaseConnector):
    simulated: SimulatedHost

    @staticmethod
    def make_names_data(name: str) -> Any:
        raise AssertionError("the inventory lists the simulated hosts")

    def connect(self) -> None:
        if not self.simulated.is_reachable:
            raise ConnectError("no route to it")

    def run_shell_command(self, command: Any, *_: Any, **__: Any) -> tuple[bool, CommandOutput]:
        self.simulated.execute(command)
        return True, CommandOutput([])

    def put_file(self, filename_or_io: Any, remote_filename: str, *_: Any, **__: Any) -> bool:
        self.simulated.upload(getattr(filename_or_io, "name", filename_or_io), remote_filename)
        return True

    def get_file(self, *_: Any, **__: Any) -> bool:
        raise AssertionError("no role downloads a file")


class _Remote(MasterRemote):
    """Answers the calls of the roles and of the preflight."""

    def __init__(self, shell: Shell, simulated: SimulatedHost) -> None:
        super().__init__(shell)
        self.simulated = simulated

    def is_root(self) -> bool:
        return self.simulated.has_sudo

    def lock(self, holder: str) -> None:
        return None

    def survey(self, *_: Any, **__: Any) -> Survey:
        return Survey(None, self.read_facts(), SharedState(), self.read_installation())

    def probe_ports(self, *_: Any) -> list[tuple[str, int, str]]:
        return []

    def try_container(self, *_: Any) -> str:
        return ""

    def read_facts(self, *_: Any) -> MachineFacts:
        addresses = ((self.simulated.address, "eth0"),)
        facts = MachineFacts("debian 12", "x86_64", 0, "systemd", memory_mb=2000, clock_s=time.time())
        facts = replace(facts, addresses=addresses, own_units=frozenset(self.simulated.units))
        return replace(facts, **self.simulated.facts)

    def read_installation(self, **_: Any) -> Installation:
        if self.presence is Presence.UNREACHABLE:
            raise Unreachable(self.simulated.name, "no route to it")
        if not self.simulated.has_sudo:
            raise StepFailed("a password is required")
        return Installation(release=self.simulated.describe_release())

    def read_master_installation(self, **_: Any) -> MasterInstallation:
        return MasterInstallation(**vars(self.read_installation()))

    def test_health(self, checks: Sequence[Check], within_s: float = 0) -> list[bool]:
        return [False] * len(checks)

    def wait_until_healthy(self, checks: Sequence[Check], *, crashes_max: int = 0) -> None:
        self.simulated.waited += checks

    def apply_objects(self, manifests: Sequence[Any], absent: Sequence[str], *, is_dry: bool) -> list[str]:
        if self.simulated.failing == "the objects":
            raise StepFailed("the apiserver does not respond")
        changed = [manifest for manifest in manifests if manifest not in self.simulated.objects]
        if not changed:
            return []
        if not is_dry:
            self.simulated.objects += changed
            self.simulated.ran.append("apply the objects")
        return ["update the objects"]


def _build_state(hosts: Sequence[SimulatedHost], limit: Collection[str]) -> State:
    names = [(each.name, {"node_name": each.name, "node_address": each.address, **each.data}) for each in hosts]
    groups: dict[str, Any] = {
        name: ([each.name for each in hosts if name in each.groups], {}) for name in ("masters", "workers")
    }
    # pyinfra would search all installed packages for connectors, twice for each inventory.
    connectors = {"ssh": SSHConnector}
    with patch.multiple(
        "pyinfra.api.inventory", get_all_connectors=connectors.copy, get_execution_connectors=connectors.copy
    ):
        inventory = Inventory((names, {}), **groups)
    state = State(inventory, Config(), check_for_changes=False)
    if limit:
        state.limit_hosts = [each for each in inventory if each.name in limit]
    for host, simulated in zip(inventory, hosts, strict=True):
        simulated.ran, simulated.waited, simulated.round_trips = [], [], 0
        host.connector = _Connector(state, host)
        host.connector.simulated = simulated
        host.get_fact = simulated.get_fact  # type: ignore[method-assign, assignment]
    return state


def _list_frames() -> list[tuple[FrameType, int]]:
    return list(traceback.walk_stack(sys._getframe(1)))


def _locate_frame(frame: FrameType) -> SimpleNamespace:
    return SimpleNamespace(filename=frame.f_code.co_filename, lineno=frame.f_lineno)


def run_deploy(
    function: Callable[[], object],
    hosts: Sequence[SimulatedHost],
    *,
    limit: Collection[str] = (),
    is_dry: bool = False,
    artifacts: build.Artifacts | Callable[..., build.Artifacts] = ARTIFACTS,
) -> Deployment:
    """Does what pyinfra's command does with a deploy file. Raises PyinfraError if the run ends early."""
    state, by_name = _build_state(hosts, limit), {each.name: each for each in hosts}

    def prepare(host: Any) -> Exception | None:
        try:
            with ctx_config.use(state.config.copy()), ctx_host.use(host):
                function()
        except Exception as error:
            return error
        return None

    with ExitStack() as stack:
        for context in (
            # Only pyinfra's command matches the operations of different hosts by their places in the code.
            patch.object(pyinfra, "is_cli", True),
            # `inspect` would also look up the source text of these places, which pyinfra does not use.
            patch.multiple("pyinfra.api.util", stack=_list_frames, getframeinfo=_locate_frame),
            patch.object(session, "inspect", SimpleNamespace(stack=lambda _: [])),
            patch.object(sys, "argv", ["pyinfra", "--dry" if is_dry else "--yes"]),
            patch.object(session, "Remote", lambda shell: _Remote(shell, by_name[shell.name])),
            patch.object(build, "ensure", artifacts if callable(artifacts) else lambda *_, **__: artifacts),
            patch.object(mirror, "offer_sources", lambda _: None),
            patch.object(Image, "config_digest", property(lambda image: image.digest)),
            ctx_state.use(state),
            ctx_inventory.use(state.inventory),
        ):
            stack.enter_context(context)
        state.set_stage(StateStage.Connect)
        connect_all(state)
        state.set_stage(StateStage.Prepare)
        preparing = [gevent.spawn(prepare, host) for host in state.inventory.get_active_hosts()]
        for error in filter(None, [greenlet.get() for greenlet in preparing]):
            raise error
        if not is_dry:
            state.set_stage(StateStage.Execute)
            run_ops(state)
        disconnect_all(state)
        return session.get_session().deployment


def _switch(deployment: Deployment) -> None:
    for machine in deployment.active:
        assert isinstance(machine.remote, _Remote)
        machine.remote.simulated.roll_out(machine.pending)
    deployment.forget_pending()


RESTART = Procedure("Restart", _switch)
"""Replaces the rollout, which has its own tests."""


def run_role(
    role: Callable[[], object], host: SimulatedHost, others: Sequence[SimulatedHost] = (), **options: Any
) -> list[str]:
    """Runs a role on one host of a cluster, and then its pending restarts. Returns the host's changes."""

    def run() -> None:
        if session.get_machine().name == host.name:
            role()
            procedure(RESTART)

    run_deploy(run, sorted([host, *others], key=lambda each: each.name), **options)
    return host.ran


def run_cluster(hosts: Sequence[SimulatedHost], **options: Any) -> Deployment:
    """Runs deploy.py without its procedures."""
    with patch.object(deploy, "procedure", lambda step: procedure(RESTART) if step is roll_out else None):
        return run_deploy(deploy.cluster, hosts, **options)


def describe_machines(hosts: Sequence[SimulatedHost]) -> Iterator[Machine]:
    """Yields the objects that the roles would get for these hosts."""

    def load() -> object:
        return session.get_machine().artifacts

    yield from run_deploy(load, hosts).machines
