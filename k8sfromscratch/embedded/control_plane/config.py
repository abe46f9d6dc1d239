"""The command line of the control plane: the name of each part, followed by its flags."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self, TypeVar

from k8sfromscratch.component_base.flags import FlagError, Flags
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.scheduler.config import SchedulerFlags

APISERVER, CONTROLLER_MANAGER, SCHEDULER = PARTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")

USAGE = f"""Runs the control plane in one process.

Usage: control-plane {" FLAGS ".join(PARTS)} FLAGS

`control-plane PART --help` lists the flags of a part."""

F = TypeVar("F", bound=Flags)


@dataclass(frozen=True, slots=True)
class ControlPlaneFlags:
    """The flags of all parts."""

    apiserver: ApiServerFlags
    controller_manager: ControllerManagerFlags
    scheduler: SchedulerFlags

    @classmethod
    def parse(cls, argv: Sequence[str]) -> Self:
        """Parses a command line. `--help` prints the usage and raises SystemExit(0). Raises FlagError."""
        if list(argv[:1]) in (["-h"], ["--help"]):
            print(USAGE)
            raise SystemExit(0)
        words = split_parts(argv)
        return cls(
            _parse_part(ApiServerFlags, APISERVER, words),
            _parse_part(ControllerManagerFlags, CONTROLLER_MANAGER, words),
            _parse_part(SchedulerFlags, SCHEDULER, words),
        )

    def argv(self) -> list[str]:
        """Returns the command line with the flags that differ from their defaults."""
        parts = zip(PARTS, (self.apiserver, self.controller_manager, self.scheduler), strict=True)
        return [word for name, flags in parts for word in (name, *flags.argv())]


def split_parts(argv: Sequence[str]) -> dict[str, list[str]]:
    """Returns the flags that follow the name of each part. Raises FlagError if a name is missing or comes twice."""
    words: dict[str, list[str]] = {}
    current: list[str] | None = None
    for word in argv:
        if word in PARTS:
            if word in words:
                raise FlagError(f"{word} comes twice")
            current = words[word] = []
        elif current is None:
            raise FlagError(f"unexpected argument {word!r}: the name of a part comes first ({', '.join(PARTS)})")
        else:
            current.append(word)
    return words


def _parse_part(kind: type[F], name: str, words: dict[str, list[str]]) -> F:
    if name not in words:
        raise FlagError(f"{name} is missing: each of {', '.join(PARTS)} must be there, followed by its flags")
    try:
        return kind.parse(words[name])
    except FlagError as error:
        raise FlagError(f"{name}: {error}") from error
