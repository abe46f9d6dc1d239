"""Runs restic on one repository. The machine tool contains this module, so it imports only the standard library."""

import json
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

DRAFT = "draft"
"""The tag of a snapshot from files that were in use. It only makes the next one faster."""
LOCKED = 11
SAMPLE = "64M"
"""Each check reads and decrypts this much of the data, from random packs."""
SETTINGS = {
    "TZ": "UTC",
    "GOMAXPROCS": "2",
    "GOMEMLIMIT": "180MiB",
    # Each snapshot of btrfs is another device. Without this, all directories would count as changed.
    "RESTIC_FEATURES": "device-id-for-hardlinks",
}


class ResticFailed(OSError):
    """restic has failed, or has exceeded its time."""


class Locked(ResticFailed):
    """Another process uses the repository."""


class Snapshot(NamedTuple):
    id: str
    time_s: int
    is_draft: bool


@dataclass(frozen=True)
class Login:
    """All that a job needs to know about a repository."""

    url: str
    user: str
    ticket: str = field(repr=False)
    password: str = field(repr=False)


@dataclass(frozen=True)
class Restic:
    """All methods raise ResticFailed. `scratch` is a directory for its cache and for unfinished packs."""

    program: str
    ca_file: str
    scratch: Path
    login: Login

    def initialize(self, timeout_s: float) -> None:
        self._run(["init"], timeout_s)

    def list_snapshots(self, timeout_s: float) -> list[Snapshot]:
        """Returns the oldest first."""
        found = json.loads(self._run(["snapshots", "--no-lock", "--json"], timeout_s))
        return sorted(map(_parse_snapshot, found), key=lambda snapshot: snapshot.time_s)

    def back_up(
        self,
        folder: Path,
        name: str,
        parent: str,
        time_s: int,
        timeout_s: float,
        *,
        is_draft: bool,
        is_live: bool = False,
    ) -> Any:
        """Stores the directory `name` of the folder. Returns restic's summary."""
        time = f"{datetime.fromtimestamp(time_s, UTC):%Y-%m-%d %H:%M:%S}"
        words = ["backup", "--json", "--quiet", "--no-scan", "--one-file-system", "--host=kfs", f"--time={time}"]
        words += [f"--parent={parent}" if parent else "--force", *([f"--tag={DRAFT}"] if is_draft else [])]
        # Files that vanish are no error while pods run.
        output = self._run([*words, name], timeout_s, cwd=folder, accepted=(0, 3) if is_draft or is_live else (0,))
        return json.loads(output.splitlines()[-1])

    def restore(self, snapshot: str, target: Path, timeout_s: float) -> None:
        self._run(["restore", "--quiet", "--retry-lock=10m", "--sparse", f"--target={target}", snapshot], timeout_s)

    def unlock(self, timeout_s: float) -> None:
        """Removes the locks of processes that have ended."""
        self._run(["unlock"], timeout_s)

    def forget(self, snapshots: Sequence[str], timeout_s: float) -> None:
        self._run(["forget", "--quiet", "--prune", *snapshots], timeout_s)

    def verify_sample(self, timeout_s: float) -> None:
        """Checks that all snapshots are complete, and that a sample of their data is intact."""
        self._run(["check", "--quiet", "--no-lock", f"--read-data-subset={SAMPLE}"], timeout_s)

    def _run(
        self, words: Sequence[str], timeout_s: float, *, cwd: Path | None = None, accepted: Sequence[int] = (0,)
    ) -> str:
        login = self.login
        self.scratch.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=self.scratch) as temporary:
            variables = SETTINGS | {"RESTIC_REPOSITORY": f"rest:{login.url}", "RESTIC_PASSWORD": login.password}
            variables |= {"RESTIC_REST_USERNAME": login.user, "RESTIC_REST_PASSWORD": login.ticket}
            variables |= {"RESTIC_CACERT": self.ca_file, "RESTIC_CACHE_DIR": temporary, "TMPDIR": temporary}
            argv = [self.program, "--stuck-request-timeout=2m", "--option=rest.connections=2", *words]
            pipe = subprocess.PIPE
            with subprocess.Popen(
                argv, env=variables, cwd=cwd, stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe, errors="replace"
            ) as process:
                try:
                    output, errors = process.communicate(timeout=timeout_s)
                except subprocess.TimeoutExpired:
                    _interrupt(process)
                    raise TimeoutError(f"restic {words[0]} has not ended within {timeout_s:.0f} s") from None
        if process.returncode not in accepted:
            raise (Locked if process.returncode == LOCKED else ResticFailed)(f"restic {words[0]}: {_explain(errors)}")
        return output


def _interrupt(process: "subprocess.Popen[str]") -> None:
    """After SIGTERM, restic removes its lock."""
    process.terminate()
    try:
        process.communicate(timeout=1)
    except subprocess.TimeoutExpired:
        process.kill()


def _parse_snapshot(found: dict[str, Any]) -> Snapshot:
    return Snapshot(found["id"], int(datetime.fromisoformat(found["time"]).timestamp()), DRAFT in found.get("tags", ()))


def _explain(errors: str) -> str:
    """Returns the last messages. With --json, they are objects."""
    lines = [line for line in errors.splitlines() if line.strip()][-3:]
    texts = [_read_message(json.loads(line)) if line.startswith('{"') else line.strip() for line in lines]
    return "; ".join(dict.fromkeys(texts))[:500] or "it was killed"


def _read_message(found: dict[str, Any]) -> str:
    return str(found.get("message") or found.get("error", {}).get("message") or found)
