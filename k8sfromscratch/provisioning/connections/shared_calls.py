"""The calls of `Remote` that test and connect the shared storage. `shared.sh` does them, each with a time limit.

A *proof* is a directory with a random name. One machine creates it, and each one that sees it adds a file.
"""

import math
import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from k8sfromscratch.provisioning.connections.shell import Shell, build_script, checking_answer
from k8sfromscratch.volume_store import shared
from k8sfromscratch.volume_store.shared import Source


@dataclass(frozen=True)
class SharedState:
    source: Source | None = None
    """The storage that the machine has proved to share."""
    problem: str = ""
    """Why it cannot use that now."""

    @property
    def is_working(self) -> bool:
        return self.source is not None and not self.problem


def build_shared_script(shell: Shell) -> str:
    limit_s = math.ceil(shared.ANSWER_S * shell.timeout_factor)
    return build_script("shared", LIMIT_S=str(limit_s), MARK=shared.MARK, FOLDER=shared.FOLDER)


def name_reading_step(*, asks_server: bool) -> str:
    return "test_shared" if asks_server else "read_shared"


def parse_shared_state(output: str) -> SharedState:
    record, _, problem = output.partition("\n")
    return SharedState(Source.parse(record), problem.strip()) if record else SharedState()


class SharedCalls:
    _shell: Shell

    def _run_shared_step(self, *words: str, stdin: str = "") -> str:
        return self._shell.run(build_shared_script(self._shell) + shlex.join(words), stdin=stdin)

    def _mount(self, source: Source) -> None:
        if source.server:
            self._shell.call("volume_files.mount_shared", source=source.format())

    @checking_answer
    def read_shared_storage(self, *, asks_server: bool = True) -> SharedState:
        return parse_shared_state(self._run_shared_step(name_reading_step(asks_server=asks_server)))

    def offer_shared_proof(self, source: Source, proof: str) -> None:
        self._mount(source)
        self._run_shared_step("offer_proof", source.mount_point, proof)

    def answer_shared_proof(self, source: Source, proof: str, author: str) -> None:
        """Adds a file with this machine's name. Also fails if root has no rights in the storage."""
        self._mount(source)
        self._run_shared_step("answer_proof", source.mount_point, proof, self._shell.name, author)

    def find_shared_entries(self, source: Source, paths: Sequence[str]) -> set[str]:
        """Returns those of the relative paths that exist."""
        return {*self._run_shared_step("find_entries", source.mount_point, *paths).split()} & {*paths}

    def remove_shared_proof(self, source: Source, proof: str) -> None:
        self._run_shared_step("remove_proof", source.mount_point, proof)

    def use_shared_storage(self, source: Source | None) -> None:
        """Lets the node run pods with the volumes in this storage, or with none. It deletes no volume."""
        if source is None:
            self._run_shared_step("forget_shared")
        else:
            self._run_shared_step("use_shared", source.mount_point, stdin=source.format())
