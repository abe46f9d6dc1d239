"""Root on worker-2 changes each field of each answer. A command may fail, but it changes no other node, volume, key or
revocation because of the lie, and writes nothing outside of its folder on the control host.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.core.lifecycle.keys import REVOCATIONS
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.connections.shell import check_types
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER
from tests.support.fake_machines.invariants import LASTING_KEYS
from tests.support.fake_machines.lies import Lie, list_lies
from tests.support.fake_machines.remote import FakeRemote
from tests.support.fake_machines.site import Site
from tests.support.fake_machines.store import FakeNode
from tests.support.provisioner.on_fakes.fixtures import back_up, build_restore, install

LIAR = "worker-2"
Command = Callable[[], None]


@pytest.fixture
def site(empty: Site) -> Site:
    """worker-3 has left the file, and stays without --prune. No deployment has installed the node `own`."""
    site = install(empty, ("master-1", "worker-1", "worker-2", "worker-3"))
    site.store.volumes["db"] = "worker-1"
    site["worker-1"].volumes["db"] = b"17 rows"
    site.store.nodes["own"] = FakeNode(("192.0.2.200",))
    return site


class Liar:
    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.answers: dict[str, object] = {}
        self.lie: Lie | None = None
        for name in dir(Remote):
            if not name.startswith("_") and callable(getattr(Remote, name)):
                monkeypatch.setattr(FakeRemote, name, self._wrap(name, getattr(FakeRemote, name)))

    def _wrap(self, name: str, method: Callable[..., Any]) -> Callable[..., Any]:
        def call(remote: FakeRemote, *arguments: Any, **keywords: Any) -> Any:
            answer = method(remote, *arguments, **keywords)
            if remote._name != LIAR:
                return answer
            self.answers.setdefault(name, answer)
            if self.lie is None or self.lie.method != name:
                return answer
            try:
                return check_types(self.lie.change(answer))
            except ValueError as error:  # as `checking_answer` does
                raise StepFailed(str(error)) from error

        return call


def describe_others(site: Site) -> dict[str, object]:
    files = read_key_set(site.pki_directory).files
    store = list(site.world.stores.values())[-1]
    return {
        "nodes": {name: (node.addresses, node.is_master) for name, node in store.nodes.items() if name != LIAR},
        "members": len(store.members),
        "volumes": (store.volumes, {name: host.volumes for name, host in site.world.hosts.items() if name != LIAR}),
        "revoked": {*store.revoked} - {LIAR},
        "recorded": [name for name in site.world.hosts if name != LIAR and name in files.get(REVOCATIONS, "")],
        "keys": {name: text for name, text in files.items() if name.endswith(LASTING_KEYS)},
        "installed": [name for name, host in site.world.hosts.items() if name != LIAR and host.code],
        "beside the folder": {path.name for path in site.directory.parent.iterdir()} - {"support"},
    }


def prepare_apply(site: Site) -> Command:
    site.list_machines("master-1", "worker-1", "worker-2")
    return site.apply


def prepare_repair(site: Site) -> Command:
    site["master-1"].stop(APISERVER)
    return partial(site.apply, prune=True)


def prepare_removal(site: Site) -> Command:
    site.list_machines("master-1", "worker-1", "worker-3")
    return partial(site.apply, prune=True)


def prepare_restore(site: Site) -> Command:
    del site.store.nodes["own"]
    return build_restore(site, back_up(site))


def prepare_rollback(site: Site) -> Command:
    return partial(site.run, tasks.rollback)


def prepare_check(site: Site) -> Command:
    return partial(site.run, tasks.check)


def prepare_reboot(site: Site) -> Command:
    return partial(site.run, partial(tasks.reboot, LIAR))


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    "prepare",
    [prepare_apply, prepare_repair, prepare_removal, prepare_restore, prepare_rollback, prepare_check, prepare_reboot],
)
def test_a_lie_changes_nothing_else(
    site: Site, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, prepare: Callable[[Site], Command]
) -> None:
    caplog.set_level("ERROR", "pyinfra")
    command = prepare(site)
    start = site.save()
    liar = Liar(monkeypatch)
    with suppress(ProvisioningError):
        command()
    site.load(start)
    expected = describe_others(site)
    faults = []
    for lie in list(list_lies(liar.answers)):
        liar.lie = lie
        site.load(start)
        try:
            with suppress(ProvisioningError):
                command()
            assert describe_others(site) == expected
        except Exception as error:
            faults.append(f"{lie.description}: {error!r}"[:300])
    assert liar.answers and not faults, "\n".join(faults)
