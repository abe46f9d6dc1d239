"""Stand-ins for the programs that would change the operating system: systemctl, umount, apt-get, ctr and others.

Services and mounts have a state. Each other program succeeds, and prints what the test has put into `outputs`.
"""

import shutil
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.machine_tool import layout
from tests.support.folder_machine.folder import Folder

PROGRAMS = (
    *("systemctl", "journalctl", "mountpoint", "umount", "id", "getent", "userdel", "groupdel", "kill"),
    *("ctr", "docker", "dpkg", "apt-get", "ip", "nft", "firewall-cmd"),
)


@dataclass(frozen=True)
class Reply:
    code: int = 0
    stdout: str = ""
    stderr: str = ""


@dataclass(frozen=True)
class Mount:
    source: str
    """The directory of the file system that is mounted, as in the fourth field of /proc/self/mountinfo."""
    is_busy: bool
    is_bind: bool
    """A bind mount has the device of its parent, so `rm --one-file-system` enters it."""


class System:
    def __init__(self, folder: Folder) -> None:
        self._folder = folder
        self.active: set[str] = set()
        self.enabled: set[str] = set()
        self.users = {"root": "root"}
        """Name → the comment in /etc/passwd."""
        self.mounts: dict[str, Mount] = {}
        self.outputs: dict[str, str] = {}
        """The beginning of a command line → its output. The first match counts."""
        self.exit_codes: dict[str, int] = {}
        """The beginning of a command line → the code with which it fails. This also replaces a real program."""
        self._write_mount_tables()

    def mount(self, point: str, *, source: str = "/", is_busy: bool = False, is_bind: bool = True) -> None:
        """The files in the directory count as those of the mounted file system. `umount` moves them below /mnt."""
        self._folder.make_directory(point)
        self.mounts[point] = Mount(source, is_busy, is_bind)
        self._write_mount_tables()

    def _write_mount_tables(self) -> None:
        mounts = []
        details = []
        for point, mount in self.mounts.items():
            escaped = str(self._folder / point).replace(" ", r"\040")
            mounts.append(f"/dev/vdb {escaped} ext4 rw 0 0\n")
            details.append(f"30 20 254:16 {mount.source} {escaped} rw - ext4 /dev/vdb rw\n")
        self._folder.write("/proc/self/mounts", "".join(mounts))
        self._folder.write("/proc/self/mountinfo", "".join(details))

    def has_device_below(self, path: str) -> bool:
        return any(point.startswith(f"{path}/") and not mount.is_bind for point, mount in self.mounts.items())

    def run(self, program: str, arguments: list[str]) -> Reply:
        """Paths in the arguments are those that the machine sees."""
        words = [word for word in arguments if not word.startswith("-")]
        match program:
            case "systemctl" if words:
                return self._run_systemctl(words[0], words[1:], arguments)
            case "mountpoint":
                return Reply(0 if words[0] in self.mounts else 32)
            case "umount":
                return Reply(max(map(self._unmount, words)))
            case "id":
                return Reply(0 if set(words) <= self.users.keys() else 1, "0\n")
            case "getent" if words[1] in self.users:
                return Reply(0, f"{words[1]}:x:900:900:{self.users[words[1]]}:/:/usr/sbin/nologin\n")
            case "getent":
                return Reply(2)
            case "userdel":
                del self.users[words[0]]
        return Reply(0, self._find_output(" ".join((program, *arguments))))

    def find_failure(self, line: str) -> Reply | None:
        for start, code in self.exit_codes.items():
            if line.startswith(start):
                return Reply(code, self._find_output(line))
        return None

    def _find_output(self, line: str) -> str:
        return next((text for start, text in self.outputs.items() if line.startswith(start)), "")

    def _unmount(self, point: str) -> int:
        if point not in self.mounts or self.mounts[point].is_busy:
            return 32
        del self.mounts[point]
        self._write_mount_tables()
        shutil.move(self._folder / point, self._folder.make_directory("/mnt") / point.replace("/", "_"))
        self._folder.make_directory(point)
        return 0

    def _run_systemctl(self, verb: str, names: list[str], arguments: list[str]) -> Reply:
        units = {name if Path(name).suffix else f"{name}.service" for name in names}
        missing = [unit for unit in units if not (self._folder / layout.UNITS / unit).exists()]
        match verb:
            case "start" | "restart" | "enable" | "disable" if missing:
                return Reply(5, stderr=f"Failed to {verb} {missing[0]}: Unit {missing[0]} not found.\n")
            case "start" | "restart":
                self.active |= units
            case "stop":
                self.active -= units
            case "enable":
                self.enabled |= units
            case "disable":
                self.enabled -= units
                self.active -= units if "--now" in arguments else set()
            case "is-active":
                state = "active" if units <= self.active else "inactive"
                return Reply(0 if state == "active" else 3, "" if "--quiet" in arguments else f"{state}\n")
            case "is-enabled":
                return Reply(0 if units <= self.enabled else 1)
            case "is-failed":
                return Reply(1)
            case "list-units":
                return Reply(0, "".join(f"{unit} loaded active running\n" for unit in sorted(self.active)))
            case "show":
                return Reply(0, self._find_output(" ".join(("systemctl", *arguments))))
            case _:
                assert verb in ("daemon-reload", "reset-failed", "cat", "list-timers"), (
                    f"systemctl {verb} has no stand-in"
                )
        return Reply()
