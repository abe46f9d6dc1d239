"""The command line of the control plane: the name of each part, followed by its flags."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.scheduler.config import SchedulerFlags
from k8sfromscratch.embedded.parts import parse_part, split_parts

APISERVER, CONTROLLER_MANAGER, SCHEDULER = PARTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")

USAGE = f"""Runs the control plane in one process.

Usage: control-plane {" FLAGS ".join(PARTS)} FLAGS

`control-plane PART --help` lists the flags of a part."""


@dataclass(frozen=True, slots=True)
class ControlPlaneFlags:
    """The flags of all parts."""

    apiserver: ApiServerFlags
    controller_manager: ControllerManagerFlags
    scheduler: SchedulerFlags

    @classmethod
    def parse(cls, argv: Sequence[str]) -> Self:
        """Parses a command line. `--help` prints the usage and raises SystemExit(0). Raises FlagError."""
        words = split_parts(argv, PARTS, USAGE)
        return cls(
            parse_part(ApiServerFlags, APISERVER, words),
            parse_part(ControllerManagerFlags, CONTROLLER_MANAGER, words),
            parse_part(SchedulerFlags, SCHEDULER, words),
        )

    def argv(self) -> list[str]:
        """Returns the command line with the flags that differ from their defaults."""
        parts = zip(PARTS, (self.apiserver, self.controller_manager, self.scheduler), strict=True)
        return [word for name, flags in parts for word in (name, *flags.argv())]
