"""The machines that one backup reaches, and which of them may store copies."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.components.backup.agents import Agent, Status, survey
from k8sfromscratch.components.backup.config import BackupFlags
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.components.backup.restic import Login, Restic
from k8sfromscratch.components.backup.stores import S3, open_store, require_access
from k8sfromscratch.core.lifecycle import volume_copies
from k8sfromscratch.core.lifecycle.keys import Files


@dataclass(frozen=True)
class Destinations:
    flags: BackupFlags
    secret: str
    agents: Mapping[str, Agent]
    statuses: Mapping[str, Status]
    """Of the machines that may store copies, and respond."""
    errors: Mapping[str, str]

    @classmethod
    def find(
        cls, flags: BackupFlags, keys: Files, masters: Mapping[str, str], workers: Mapping[str, str]
    ) -> "Destinations":
        """`masters` and `workers` map names to addresses."""
        agents = {}
        for name, address in {**masters, **workers}.items():
            key = volume_copies.derive_agent_key(keys[volume_copies.AGENTS_SECRET], name, address)
            agents[name] = Agent(name, address, flags.agent_port, flags.ca_file, key)
        secret = keys[volume_copies.SECRET]
        holders = [*masters, *(workers if flags.use_workers else ())]
        if flags.destination.startswith(S3):
            holders = [flags.node_name]
            try:
                require_access(open_store(flags), flags.node_name)
            except (BackupError, OSError) as error:
                problem = f"the bucket must allow put, get with byte ranges, and delete: {error}"
                return cls(flags, secret, agents, {}, {flags.node_name: problem})
        return cls(flags, secret, agents, *survey(agents[name] for name in holders))

    @property
    def is_bucket(self) -> bool:
        return self.flags.destination.startswith(S3)

    @property
    def folder(self) -> str:
        return volume_copies.name_folder(self.secret)

    def select(self, source: str, earlier: str) -> Agent:
        """Returns the machine for a copy from `source`. Raises BackupError if no suitable one responds."""
        rooms = {name: status.room_bytes for name, status in self.statuses.items()}
        name = volume_copies.select_holder(source, earlier, rooms)
        if name is None:
            raise BackupError(next(iter(self.errors.values())))
        return self.agents[name]

    def build_login(self, holder: Agent, volume: str, *, is_for_node: bool) -> Login:
        password = volume_copies.derive_password(self.secret, volume)
        return holder.build_login(f"{self.folder}/{volume}", password, is_for_node=is_for_node)

    def open_repository(self, holder: Agent, volume: str) -> Restic:
        flags = self.flags
        login = self.build_login(holder, volume, is_for_node=False)
        return Restic(flags.restic, flags.ca_file, Path(flags.scratch_dir), login)
