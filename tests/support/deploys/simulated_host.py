"""A host of pyinfra for the tests of single roles: the system of a fake machine, with a record of the last run.

It has no cluster around it, so its services are always healthy.
"""

from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.provisioning.cluster.deployment import Pending
from k8sfromscratch.provisioning.connections.installation import Installed
from k8sfromscratch.provisioning.operations.identity import Login
from tests.support.fake_machines import commands
from tests.support.fake_machines.releases import Releases


@dataclass
class SimulatedHost(Releases):
    name: str
    address: str
    groups: list[str]
    data: dict[str, Any]
    facts: dict[str, Any] = field(default_factory=dict)
    """The fields of `MachineFacts` in which it differs from a suitable machine."""
    objects: list[Any] = field(default_factory=list)
    """The manifests that it has applied last."""
    failing: str = ""
    """The conditions that contain this text are false."""
    is_reachable: bool = True
    has_sudo: bool = True
    ran: list[str] = field(default_factory=list)
    """The changes of the last run."""
    waited: list[Any] = field(default_factory=list)
    """The health checks of the last run."""
    round_trips: int = 0
    """The number of commands with which the last run has read facts."""

    def get_fact(self, fact: type, **arguments: Any) -> Any:
        self.round_trips += 1
        if fact.__name__ == "Hostname":
            return self.name
        if fact.__name__ == "ReadLogin":
            return Login(0, self.address, "eth0", ((self.address, "eth0"),))
        return super().get_fact(fact, **arguments)

    def succeeds(self, command: str) -> bool:
        return not (self.failing and self.failing in command) and super().succeeds(command)

    def describe_release(self) -> Installed:
        """Each run finds a checkpoint, as it would after a complete deployment."""
        self.checkpoint()
        return super().describe_release()

    def execute(self, command: object) -> None:
        self.ran += commands.execute(self, command)

    def upload(self, source: str, destination: str) -> None:
        commands.upload(self, source, destination)
        self.ran.append(f"upload {destination}")

    def roll_out(self, pending: Pending) -> None:
        """Does the work that the roles leave to the rollout."""
        if pending.has_code:
            self.ran.append("rollout: switch to the new code")
        for name, text in pending.units.items():
            self.ran.append(f"rollout: {'restart' if text else 'remove'} {name}")
        self.switch(pending.units, pending.drop_ins, has_code=pending.has_code)
        self.commit()
