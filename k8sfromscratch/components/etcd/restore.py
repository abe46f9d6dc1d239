"""Restores a snapshot of etcd (ours or upstream's) as a member of a new cluster.

    python -m k8sfromscratch.components.etcd.restore SNAPSHOT --data-dir DIR

For a cluster of three, run it on each machine with the same --initial-cluster=a=…,b=…,c=… and the machine's own --name
and URLs, then start the members as usual. All of them derive the same IDs and start with the same state at the same
index. The members in the snapshot are replaced by those of the flags. Old and new members cannot form one cluster
unless both the members and the token are the same.

The flags are those of `etcdutl snapshot restore`. The data directory must not exist. It is created under a temporary
name and then renamed, so a failed restore leaves no incomplete member.
"""

import shutil
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.component_base.flags import FlagError, Flags, flag
from k8sfromscratch.components.etcd.disk.lmdb_backend import Identity, LmdbBackend
from k8sfromscratch.components.etcd.engine.engine import QUOTA_BYTES
from k8sfromscratch.components.etcd.engine.group import MemberInfo
from k8sfromscratch.components.etcd.engine.snapshot import SnapshotError, read_snapshot
from k8sfromscratch.components.etcd.initial import Urls, check_own_part, cluster_id, member_id, parse_initial_cluster
from k8sfromscratch.linux.durable_files import sync_folders


class RestoreFlags(Flags):
    data_dir: str = flag("", description="directory to create; by default NAME.etcd")
    name: str = flag("default", description="name of the member that uses the directory")
    initial_cluster: str = flag("", description="members of the new cluster, as name=url,…; by default only this one")
    initial_advertise_peer_urls: list[str] = flag(
        ["http://localhost:2380"], description="addresses of this member for other members"
    )
    initial_cluster_token: str = flag(
        "etcd-cluster", description="distinguishes clusters that start with the same members"
    )
    skip_hash_check: bool = flag(False, description="accept a copy of a database without a checksum")
    bump_revision: int = flag(0, ge=0, description="amount by which the revision is raised; needs --mark-compacted")
    mark_compacted: bool = flag(False, description="compact up to the raised revision, so that watchers list again")
    quota_backend_bytes: int = flag(QUOTA_BYTES, gt=0, description="largest size of the database")

    def check(self) -> None:
        check_own_part(self.name, self.initial_advertise_peer_urls, self.members)
        if bool(self.bump_revision) != self.mark_compacted:
            raise ValueError("--mark-compacted required if --bump-revision > 0, and the reverse")

    @property
    def members(self) -> dict[str, Urls]:
        """The peer URLs of the new cluster's members, by name. Raises ValueError."""
        return parse_initial_cluster(self.initial_cluster) or {
            self.name: tuple(sorted(self.initial_advertise_peer_urls))
        }


@dataclass(frozen=True)
class NewMember:
    """The identity of the restored member and the members of its cluster."""

    identity: Identity
    members: Sequence[MemberInfo]

    @classmethod
    def from_flags(cls, flags: RestoreFlags) -> "NewMember":
        ids = {name: member_id(urls, flags.initial_cluster_token) for name, urls in flags.members.items()}
        members = tuple(MemberInfo(ids[name], name, urls) for name, urls in flags.members.items())
        return cls(Identity(cluster_id(ids.values()), ids[flags.name]), members)


def restore(
    snapshot: Path,
    data_dir: Path,
    beginning: NewMember,
    *,
    quota_bytes: int = QUOTA_BYTES,
    check: bool = True,
    bump: int = 0,
) -> int:
    """Creates the data directory and returns its revision. `read_snapshot` describes `check` and `bump`. Raises
    SnapshotError, OSError.
    """
    if data_dir.exists():
        raise SnapshotError(f"{data_dir} already exists; restore to a new directory")
    data_dir.parent.mkdir(parents=True, exist_ok=True)
    made = Path(tempfile.mkdtemp(prefix=f".{data_dir.name}.", dir=data_dir.parent))
    try:
        backend = LmdbBackend(made / "db", quota_bytes)
        try:
            revision = read_snapshot(snapshot, backend, beginning.members, check=check, bump=bump)
            backend.identify(beginning.identity)
        finally:
            backend.close()
        sync_folders(made / "db", made)
        made.rename(data_dir)
        sync_folders(data_dir.parent)
    except BaseException:
        shutil.rmtree(made, ignore_errors=True)
        raise
    return revision


def main(argv: Sequence[str]) -> int:
    paths = [
        word
        for number, word in enumerate(argv)
        if not word.startswith("--") and (number == 0 or not _takes_value(argv[number - 1]))
    ]
    try:
        if len(paths) != 1:
            raise FlagError("expected one snapshot: restore SNAPSHOT --data-dir DIR")
        flags = RestoreFlags.parse([word for word in argv if word is not paths[0]])
    except FlagError as error:
        print(f"etcd restore: {error}", file=sys.stderr)
        return 2
    target = Path(flags.data_dir or f"{flags.name}.etcd")
    try:
        revision = restore(
            Path(paths[0]),
            target,
            NewMember.from_flags(flags),
            quota_bytes=flags.quota_backend_bytes,
            check=not flags.skip_hash_check,
            bump=flags.bump_revision,
        )
    except (SnapshotError, OSError) as error:
        print(f"etcd restore: {error}", file=sys.stderr)
        return 1
    print(f"{target}: restored at revision {revision}")
    return 0


def _takes_value(word: str) -> bool:
    """Returns whether the next argument is the value of this flag."""
    return word.startswith("--") and "=" not in word and word not in ("--skip-hash-check", "--mark-compacted", "--help")


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
