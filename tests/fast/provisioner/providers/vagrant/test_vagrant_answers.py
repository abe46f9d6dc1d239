"""Parses Vagrant's output for the inventory, and tests commands of the provider."""

import os
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.vagrant import hypervisor
from k8sfromscratch.provisioning.providers.vagrant import machines as answers
from k8sfromscratch.provisioning.providers.vagrant import provider as vagrant
from k8sfromscratch.provisioning.providers.vagrant.machines import parse_ssh_config, parse_states

STATUS = """\
1732172400,master-1,metadata,provider,libvirt
1732172400,master-1,provider-name,libvirt
1732172400,master-1,state,running
1732172400,master-1,state-human-short,running
1732172400,worker-1,metadata,provider,libvirt
1732172400,worker-1,state,not_created
1732172400,,ui,info,Current machine states:\\n\\nmaster-1 running (libvirt)
"""

SSH_CONFIG = """\
Host master-1
  HostName 192.168.121.57
  User vagrant
  Port 22
  UserKnownHostsFile /dev/null
  IdentityFile "/srv/a user/.vagrant.d/boxes/node/0/libvirt/ssh_key"
  IdentityFile /another
  IdentitiesOnly yes

Host worker-1
  HostName 192.168.121.58
  User vagrant
  Port 2222
  IdentityFile /another

"""


def test_states_of_machines_are_parsed() -> None:
    assert parse_states(STATUS) == {"master-1": "running", "worker-1": "not_created"}


def test_ssh_options_of_machines_are_parsed() -> None:
    hosts = parse_ssh_config(SSH_CONFIG)
    assert list(hosts) == ["master-1", "worker-1"] and hosts["worker-1"]["Port"] == "2222"
    options = hosts["master-1"]
    assert (options["HostName"], options["User"], options["Port"]) == ("192.168.121.57", "vagrant", "22")
    assert options["IdentityFile"] == "/srv/a user/.vagrant.d/boxes/node/0/libvirt/ssh_key"


def test_a_locked_machine_is_asked_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Vagrant 2.3.4 refuses `status` while another `vagrant status` runs."""
    program = tmp_path / "vagrant"
    locked = "This means that\nanother Vagrant process is currently reading or modifying\nthe machine."
    program.write_text(
        f"#!/bin/sh\nmkdir {tmp_path}/asked 2>/dev/null && {{ echo '{locked}' >&2; exit 1; }}\necho \"$*\"\n"
    )
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert answers.query_vagrant(os.environ, "status", "--machine-readable") == "status --machine-readable\n"
    program.write_text(f"#!/bin/sh\necho '{locked}' >&2; exit 1\n")
    monkeypatch.setattr(answers, "LOCKED_MAX_S", 0)
    with pytest.raises(CommandFailed, match="another Vagrant process"):
        answers.query_vagrant(os.environ, "status")


@pytest.mark.parametrize(
    ("kind", "power_off", "done"),
    [
        ("libvirt", True, "virsh --connect qemu:///system destroy 1"),
        ("libvirt", False, "vagrant halt worker-1"),
        ("virtualbox", True, "vagrant halt --force worker-1"),
    ],
)
def test_a_machine_is_powered_off_without_a_shutdown(
    state_directory: StateDirectory,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    kind: str,
    power_off: bool,
    done: str,
) -> None:
    """vagrant-libvirt's `halt --force` requests a shutdown, which would not simulate a power failure."""
    file = tmp_path / "machines" / "worker-1" / kind / "id"
    file.parent.mkdir(parents=True)
    file.write_text("1")
    said: list[str] = []
    monkeypatch.setenv("VAGRANT_DOTFILE_PATH", str(tmp_path))
    monkeypatch.setattr(vagrant, "run", lambda command, **_more: said.append(" ".join(command)))
    monkeypatch.setattr(hypervisor, "run", lambda command, **_more: said.append(" ".join(command)))
    spec = ClusterSpec()
    vagrant.VagrantProvider(spec, state_directory).stop(spec.machine("worker-1"), power_off=power_off)
    assert said == [done]


def test_a_domain_that_is_off_can_be_powered_off_again(monkeypatch: pytest.MonkeyPatch) -> None:
    states = ["shut off\n\n", "running\n\n"]

    def virsh(_: ClusterSpec, action: str, domain: str) -> str:
        if action == "destroy":
            raise CommandFailed("refused")
        return states.pop(0)

    monkeypatch.setattr(hypervisor, "virsh", virsh)
    hypervisor.power_off(ClusterSpec(), "1")
    with pytest.raises(CommandFailed, match="refused"):
        hypervisor.power_off(ClusterSpec(), "1")


def test_the_directory_for_keys_is_created_if_machines_started_without_hooks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    id_file = tmp_path / "state" / "machines" / "master-1" / "libvirt" / "id"
    id_file.parent.mkdir(parents=True)
    id_file.write_text("1")
    monkeypatch.setenv("VAGRANT_DOTFILE_PATH", str(tmp_path / "state"))
    monkeypatch.setattr(
        answers, "run", lambda command, **_more: STATUS if "status" in command else SSH_CONFIG.partition("\n\n")[0]
    )
    (access,) = answers.list_running_machines(os.environ).values()
    assert access.known_hosts.parent.is_dir()
