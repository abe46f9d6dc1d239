"""The calls of a fake machine for copies in repositories, deleted volumes, and the objects of a partial restore.

All of its volumes are plain directories. A snapshot of restic is a file with the volume's content.
"""

from collections.abc import Sequence
from urllib.parse import urlsplit

from k8sfromscratch.api.objects import annotations_of, key_of
from k8sfromscratch.api.volume_fields import LOCAL_NODE
from k8sfromscratch.components.backup.config import HandOver
from k8sfromscratch.components.backup.restic import Login
from k8sfromscratch.core.lifecycle.volume_copies import Copy, find_right, select_holder
from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.machine_tool.layout import BACKUP_AGENT_KEY
from k8sfromscratch.provisioning.connections.volume_calls import Deleted
from k8sfromscratch.provisioning.model.sections.storage import DIRECTORY
from tests.support.fake_machines.machine_calls import changing, reading
from tests.support.fake_machines.repair_calls import RepairCalls
from tests.support.fake_machines.store import build_volume_object


def locate_copy(copy: Copy) -> str:
    return f"{DIRECTORY}/{copy.repository}/snapshots/{copy.snapshot}"


class RestoreCalls(RepairCalls):
    @changing
    def fetch_volume(self, name: str, copy: Copy, login: Login, claim_bytes: int) -> None:
        self._host.uploaded.pop(name, None)
        holder = self._world.find_host(urlsplit(login.url).hostname)
        if (
            not holder.responds
            or find_right(holder.files[BACKUP_AGENT_KEY], login.user, login.ticket, copy.repository, 0) != "read"
        ):
            raise self._fail("restic restore: unable to open the repository")
        self._host.uploaded[name] = holder.files[locate_copy(copy)].encode()

    @changing
    def hand_over_copies(self, request: HandOver) -> dict[str, str]:
        source = self._world.find_host(request.address)
        hosts = {name: self._world.find_host(address) for name, address in request.holders.items()}
        rooms = {name: 1 for name, host in hosts.items() if host.responds and BACKUP_AGENT_KEY in host.files}
        moved = {}
        for path in (path for path in source.files if path.startswith(f"{DIRECTORY}/volumes-")):
            volume = path.split("/")[-3]
            if not (target := select_holder(request.nodes.get(volume, ""), "", rooms)):
                raise self._fail(f"no machine accepts those of {volume}")
            hosts[target].files[path], moved[volume] = source.files[path], target
        return moved

    @reading
    def take_volume_snapshots(self, names: Sequence[str]) -> set[str]:
        return set()

    @reading
    def drop_volume_snapshots(self, names: Sequence[str]) -> None:
        pass

    @reading
    def list_plain_volumes(self, names: Sequence[str]) -> set[str]:
        return self._host.volumes.keys() & names

    @reading
    def list_stranded_volumes(self) -> list[str]:
        return [*self._host.stranded_volumes]

    @reading
    def list_deleted_volumes(self, *, are_shared: bool = False) -> list[Deleted]:
        if are_shared:
            return []
        return [Deleted(name, name, 0, build_volume_object(name, self._name)) for name in self._host.deleted_volumes]

    @changing
    def recover_deleted_volume(self, entry: str, name: str) -> None:
        if name in self._host.volumes:
            raise self._fail(f"{name} exists")
        self._host.volumes[name] = self._host.deleted_volumes.pop(entry)

    @changing
    def erase_deleted_volume(self, entry: str) -> None:
        self._host.deleted_volumes.pop(entry, None)

    # The API. Each claim has the name of its volume, and is in the namespace default.

    @reading
    def read_claims(self, keys: Sequence[str]) -> dict[str, Object]:
        names = {f"default/{name}": name for name in self._get_api().volumes}
        return {key: {"metadata": {}, "spec": {"volumeName": names[key]}} for key in keys if key in names}

    @changing
    def bind_claim(self, namespace: Object, claim: Object, volume: Object) -> None:
        self._get_api(writes=True).volumes[key_of(volume)] = annotations_of(volume)[LOCAL_NODE]

    @changing
    def create_missing_objects(self, namespace: Object, objects: Sequence[Object]) -> dict[str, list[str]]:
        present = self._get_api(writes=True).objects
        names = [each["metadata"]["name"] for each in objects]
        created = [name for name in names if name not in present]
        present |= dict.fromkeys(created, "restored")
        return {"created": created, "existing": [name for name in names if name not in created], "problems": []}

    @changing
    def end_volume_restore(self, name: str) -> None:
        self._get_api(writes=True)
