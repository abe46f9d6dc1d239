"""The calls of a fake machine for the shared storage. It has no volumes, only the files of proofs."""

from collections.abc import Sequence

from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.connections.shared_calls import SharedState
from k8sfromscratch.volume_store.shared import Source
from tests.support.fake_machines.machine_calls import changing, reading
from tests.support.fake_machines.restore_calls import RestoreCalls


class SharedCalls(RestoreCalls):
    def _open_storage(self, source: Source) -> set[str]:
        if self._host.storage_problem:
            raise self._fail(self._host.storage_problem)
        return self._world.shared_files.setdefault(self._host.own_storage or str(source), set())

    @reading
    def read_shared_storage(self, *, asks_server: bool = True) -> SharedState:
        return self._describe_storage()

    @reading
    def offer_shared_proof(self, source: Source, proof: str) -> None:
        self._open_storage(source).add(proof)

    @reading
    def answer_shared_proof(self, source: Source, proof: str, author: str) -> None:
        if proof not in (files := self._open_storage(source)):
            raise self._fail(f"it does not show what {author} has written")
        files.add(f"{proof}/{self._name}")

    @reading
    def find_shared_entries(self, source: Source, paths: Sequence[str]) -> set[str]:
        return self._open_storage(source) & {*paths}

    @reading
    def remove_shared_proof(self, source: Source, proof: str) -> None:
        files = self._open_storage(source)
        files -= {path for path in files if path.startswith(proof)}

    @changing
    def use_shared_storage(self, source: Source | None) -> None:
        self._host.shared_source = source

    @changing
    def kill_shared_volume_users(self) -> None:
        """No fake pod has a shared volume."""

    @changing
    def close_volume(self, name: str, *, is_closed: bool = True) -> None:
        raise self._fail("the fake API has no shared volumes")

    @changing
    def replace_claim(self, earlier_uid: str, claim: Object, volume: Object) -> None:
        raise self._fail("the fake API has no claims")
