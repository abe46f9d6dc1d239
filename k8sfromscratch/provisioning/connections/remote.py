"""Everything that a procedure can do on any machine, as typed calls. Each is one step, and decides nothing.

    procedure ─► Remote ─► `shell` ─► a script of templates/scripts, or the machine tool

Root on a worker can return any answer, so these calls describe only the machine itself. `MasterRemote` adds those that
describe the cluster. Tests replace both classes by fake machines, and run the same contract tests against them. All
methods raise StepFailed, and all changes can be repeated. The machine's `timeout_factor` multiplies all time limits.
"""

import base64
import gzip
import json
import re
import shlex
from collections.abc import Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import IO, Any, NamedTuple

from k8sfromscratch.components.pki.config import Expectation
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning import network_plugins, system
from k8sfromscratch.provisioning.artifacts.mirror import PRINT_SOURCES
from k8sfromscratch.provisioning.connections import installation
from k8sfromscratch.provisioning.connections.container_calls import ContainerCalls
from k8sfromscratch.provisioning.connections.diagnosis_calls import DiagnosisCalls
from k8sfromscratch.provisioning.connections.installation import Installation, Installed
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts, parse_facts
from k8sfromscratch.provisioning.connections.proc_net import PRINT_TABLES
from k8sfromscratch.provisioning.connections.shared_calls import (
    SharedCalls,
    SharedState,
    build_shared_script,
    name_reading_step,
    parse_shared_state,
)
from k8sfromscratch.provisioning.connections.shell import (
    Presence,
    Result,
    Shell,
    build_inline_call,
    build_optional_call,
    build_script,
    checking_answer,
    convert,
)
from k8sfromscratch.provisioning.connections.volume_calls import CHUNK_MIB, VolumeCalls
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.model import fingerprints

LOCK_FILE = "/run/k8sfromscratch.lock"
LOCK_WAIT_S = 2
"""The SSH server needs a moment to notice that the previous deployment has ended."""
POLL_S = 0.1
DIAGNOSTIC_S = 20
DIAGNOSTIC_PART = r"(?m)^@@@ ((?:\w[\w.-]*/)*\w[\w.-]*)$([^@]*)"
"""Its name becomes a path in an archive, and must not lead out of the machine's folder."""
RESET_S = 900
RESPONSE_S = 14
SURVEY_S = 30
"""A machine that needs longer gets the single calls, whose own limits tell a slow machine from one that hangs."""
END_OF_PART = "@@@end-of-a-part"
DISK_S = 30
"""A machine under heavy load must not count as failed."""
UPDATE_S = 7200


class Check(NamedTuple):
    """A check of `machine_tool.probe`, and the unit whose log explains a failure."""

    unit: str
    words: str
    timeout_s: int = 60


@dataclass(frozen=True)
class Survey:
    """All that the preflight reads of a worker."""

    other_holder: tuple[str, str] | None
    """The result of `Remote.lock`."""
    facts: MachineFacts
    shared_storage: SharedState
    installation: Installation


def build_health_test(checks: Sequence[Check], timeout_factor: float) -> str:
    """Returns a command for a fact. Its last line has the result of `Remote.test_health`."""
    arguments = {"checks": [check.words for check in checks], "within_s": 0, "timeout_factor": timeout_factor}
    return build_inline_call("probe.test", timeout_factor, arguments)


def _build_facts_script(modules: Sequence[str]) -> str:
    script = build_script(
        "machine_facts",
        MODULES=" ".join(modules),
        DIRECTORIES=" ".join(system.DIRECTORIES),
        SHARED_MOUNTS=" ".join(network_plugins.SHARED_MOUNTS),
    )
    return f"{script}{PRINT_TABLES}; true"


def _build_state_script() -> str:
    script = build_script(
        "installation",
        FLAGS="|".join(installation.FLAGS),
        CERTIFICATES=" ".join(fingerprints.CERTIFICATES),
        SHIPPED_KEYS=" ".join(fingerprints.SHIPPED_KEYS),
        ENCRYPTION_KEY=fingerprints.ENCRYPTION_KEY,
    )
    tool = build_optional_call("facts.read")
    return f'{{\n{script}{PRINT_TABLES}; }} 2>/dev/null & facts=$({tool}) || exit; wait; printf "%s\\n" "$facts"'


def _split_state(output: str) -> tuple[list[str], dict[str, Any]]:
    """Returns the lines of `installation.sh`, and the result of `machine_tool.facts`."""
    *lines, facts = output.splitlines()
    return lines, json.loads(facts)


class Remote(ContainerCalls, DiagnosisCalls, SharedCalls, VolumeCalls):
    def __init__(self, shell: Shell) -> None:
        self._shell = shell
        self._timeout_factor = shell.timeout_factor

    @property
    def presence(self) -> Presence:
        presence = self._shell.connection.presence
        return Presence.UNREACHABLE if self._shell.unreachable_reason and presence is Presence.ACTIVE else presence

    def forward_port(self, port: int) -> AbstractContextManager[int | None]:
        return self._shell.connection.forward_port(port)

    # The machine

    def require_response(self) -> None:
        """Raises Unreachable if the machine is down or hangs. All later calls then fail at once."""
        self._run_briefly("true")

    def require_writable(self) -> None:
        """Raises StepFailed if the machine is down, or if its disk hangs, is full or is read-only."""
        self._shell.run_step("test_disk", timeout_s=DISK_S)

    def _run_briefly(self, command: str) -> Result:
        try:
            return self._shell.attempt(command, timeout_s=RESPONSE_S)
        except Unreachable as error:
            self._shell.unreachable_reason = error.reason
            raise

    def prepare_update(self) -> None:
        """Waits until no other program uses the package manager, and reads its sources. Installs nothing."""
        self._shell.run_step("prepare_update", timeout_s=UPDATE_S)

    def update_system(self) -> None:
        self._shell.run_step("update_system", timeout_s=UPDATE_S)

    def reboot(self) -> str:
        """Returns a text that identifies the boot which ends now."""
        return self._shell.run_step("reboot_soon")

    def reconnect(self) -> str:
        """Returns a text that identifies the present boot. The lock ends with the earlier connection."""
        self._shell.connection.reopen()
        return self._shell.run_step("identify_boot", timeout_s=RESPONSE_S)

    def is_root(self) -> bool:
        return self._shell.succeeds('[ "$(id -u)" = 0 ]')

    @checking_answer
    def lock(self, holder: str) -> tuple[str, str] | None:
        """Locks the machine as long as this connection exists. Without `holder`, only reads.

        Returns the process and the holder if another deployment has the lock. It includes `require_response`.
        """
        return self._parse_lock(self._shell.check(self._run_briefly(self._build_lock_script(holder))))

    def _build_lock_script(self, holder: str) -> str:
        words = (LOCK_FILE, holder, str(self._shell.connection.local_process or ""), str(LOCK_WAIT_S * 10))
        return f"set -- {shlex.join(words)}\n{build_script('lock')}"

    def _parse_lock(self, answer: str) -> tuple[str, str] | None:
        state, *other = answer.rpartition("\n")[2].split(" ", 2)
        if state not in ("free", "held"):
            raise StepFailed(f"{self._shell.name}: only SSH and @local are supported")
        return (other[0], other[1]) if state == "held" else None

    @checking_answer
    def read_facts(self, modules: Sequence[str]) -> MachineFacts:
        return parse_facts(self._shell.run(_build_facts_script(modules)).splitlines())

    @checking_answer
    def read_installation(self, *, with_release: bool = True) -> Installation:
        return installation.parse_installation(*self._read_state(with_nodes=False, with_release=with_release))

    def _read_state(self, *, with_nodes: bool, with_release: bool) -> tuple[list[str], dict[str, Any]]:
        arguments = {"with_nodes": with_nodes, "with_release": with_release}
        return _split_state(self._shell.run_with_tool(_build_state_script(), arguments))

    @checking_answer
    def survey(self, holder: str, modules: Sequence[str], *, asks_server: bool) -> Survey:
        """Does `lock`, `read_facts`, `read_shared_storage` and `read_installation` in one command."""
        shared = build_shared_script(self._shell) + name_reading_step(asks_server=asks_server)
        parts = (self._build_lock_script(holder), _build_facts_script(modules), shared)
        script = "".join(f"(\n{part}\n) </dev/null || exit\necho {END_OF_PART}\n" for part in parts)
        arguments = {"with_nodes": False, "with_release": True}
        output = self._shell.run_with_tool(script + _build_state_script(), arguments, SURVEY_S)
        lock, facts, storage, state = (part.removesuffix("\n") for part in output.split(f"{END_OF_PART}\n"))
        return Survey(
            self._parse_lock(lock),
            parse_facts(facts.splitlines()),
            parse_shared_state(storage),
            installation.parse_installation(*_split_state(state)),
        )

    @checking_answer
    def probe_ports(
        self, addresses: Collection[str], ports: Sequence[int], timeout_s: float
    ) -> list[tuple[str, int, str]]:
        """Connects from this machine. Returns (address, port, `open` or `blocked`), and nothing for a closed port."""
        words = (f"{timeout_s:g}", " ".join(sorted(addresses)), " ".join(map(str, ports)))
        lines = self._shell.run_step("probe_ports", *words).splitlines()
        return sorted((address, int(port), state) for address, port, state in map(str.split, lines))

    def remember_state(self) -> None:
        """Records what the machine has, for `reset`. Keeps an existing record."""
        self._run_reset_script("remember", "remember")

    def reset(self, *, keeps_volumes: bool = False) -> list[str]:
        """Removes our software, its data and its pods. Returns what remains, and why."""
        kept = layout.VOLUMES if keeps_volumes else ""
        lines = self._run_reset_script("reset", "remember", "network", "reset", kept=kept).splitlines()
        return [line.removeprefix("kept: ") for line in lines if line.startswith("kept: ")]

    def _run_reset_script(self, function: str, *names: str, kept: str = "") -> str:
        script = build_script(*names, KEPT=kept, **{name: " ".join(words) for name, words in system.RESET.items()})
        # In braces, the shell reads the whole script before any program can read the standard input.
        return self._shell.run("sh", stdin=f"{{\n{script}\n{function}\n}} </dev/null\n", timeout_s=RESET_S)

    @checking_answer
    def read_diagnostics(self) -> dict[str, str]:
        """Returns states and logs by their names in a bug report. The part `secrets` has values that the others must lose."""
        script = f"set -- {round(DIAGNOSTIC_S * self._timeout_factor)}\n{build_script('diagnostics')}"
        parts = re.findall(DIAGNOSTIC_PART, self._read_secret(script, "the machine", DIAGNOSTIC_S * 30))
        return {name: base64.b64decode(encoded).decode(errors="replace") for name, encoded in parts}

    # Files

    def read_text(self, path: str) -> str:
        """Returns the text of a file, or "" if it does not exist."""
        return self._read_secret(f"[ ! -e {shlex.quote(path)} ] || cat {shlex.quote(path)}", path, 60)

    def _read_secret(self, command: str, subject: str, timeout_s: float) -> str:
        result = self._shell.attempt(command, timeout_s=timeout_s)
        if not result.succeeded:  # the output may contain a part of a key
            raise StepFailed(f"{self._shell.name}: {subject} cannot be read: {result.stderr}")
        return result.stdout

    def read_apt_sources(self) -> str:
        return self._shell.run(PRINT_SOURCES)

    @checking_answer
    def list_files(self, directory: str) -> dict[str, int]:
        """Returns the size in bytes of each file. A missing directory is empty."""
        path = shlex.quote(directory)
        lines = self._shell.run(f"[ ! -d {path} ] || find {path}/ -maxdepth 1 -type f -printf '%s %f\\n'").splitlines()
        return {name: int(size) for size, _, name in (line.partition(" ") for line in lines)}

    @checking_answer
    def download(self, path: str, output: IO[bytes]) -> None:
        size = int(self._shell.run(f"stat -c %s {shlex.quote(path)}"))
        for start in range(0, size, CHUNK_MIB * 2**20):
            read = f"dd if={shlex.quote(path)} bs=1M skip={start // 2**20} count={CHUNK_MIB} status=none"
            chunk = gzip.decompress(base64.b64decode(self._shell.run(f"{read} | gzip -1 | base64 -w 8000")))
            if len(chunk) != min(size - start, CHUNK_MIB * 2**20):
                raise StepFailed(f"{self._shell.name}: {path} changed while it was read: run the command again")
            output.write(chunk)

    # Services, by the names of their units without `.service`

    def stop_services(self, names: Sequence[str]) -> None:
        self._shell.run_step("stop_services", *names)

    def disable_service(self, name: str) -> None:
        """Stops the service, also after a reboot."""
        self._shell.run(f"systemctl --quiet disable --now {name}.service")

    def restart_service(self, name: str) -> None:
        self._shell.run(f"systemctl restart {name}.service")

    def remove_services(self, names: Sequence[str], *, stopped: Sequence[str] = ()) -> None:
        """Stops and deletes the services `names`, and only stops those in `stopped`."""
        self._shell.run_step("remove_services", " ".join(names), " ".join(stopped))

    def remove_control_plane(self, names: Sequence[str]) -> None:
        """Deletes a master's services with their timers, its keys and etcd's data."""
        self._shell.run_step("remove_control_plane", *names)

    def forget_kubelet_certificates(self) -> None:
        """The kubelet returns from the certificates that it has requested to those of the deployment."""
        self._shell.run_step("forget_kubelet_certificates")

    def has_failed(self, name: str) -> bool:
        return self._shell.succeeds(f"systemctl --quiet is-failed {name}.service")

    def wait_until_healthy(self, checks: Sequence[Check], *, crashes_max: int = 0) -> None:
        """Fails with the end of the unit's log, at once if systemd has restarted a unit `crashes_max` times."""
        within_s = max(check.timeout_s for check in checks)
        timeout_factor = self._timeout_factor
        times = {
            "within_s": within_s * timeout_factor,
            "every_s": POLL_S * timeout_factor,
            "timeout_factor": timeout_factor,
        }
        self._shell.call(
            "probe.wait", within_s + 120, checks=[check[:2] for check in checks], crashes=crashes_max, **times
        )

    @checking_answer
    def test_health(self, checks: Sequence[Check], within_s: float = 0) -> list[bool]:
        words = [check.words for check in checks]
        results = self._shell.call("probe.test", checks=words, within_s=within_s, timeout_factor=self._timeout_factor)
        return [bool(result) for result, _ in zip(results, checks, strict=True)]

    @checking_answer
    def list_rotation_obstacles(self, expected: Expectation) -> list[str]:
        # Writing all Secrets of a large cluster takes longer than the wait.
        command = f"{layout.PYTHON} -m k8sfromscratch.components.pki check"
        timeout_s = expected.within_s + 3600
        return list(json.loads(self._shell.run(command, stdin=expected.model_dump_json(), timeout_s=timeout_s)))

    # Releases: `machine_tool.releases` describes these steps

    @checking_answer
    def read_release(self) -> Installed:
        output = self._shell.run_with_tool(build_optional_call("releases.describe"), {})
        return convert(Installed, json.loads(output.rpartition("\n")[2]))

    def checkpoint(self) -> None:
        self._shell.call("releases.checkpoint", 600)

    def switch(
        self,
        units: Mapping[str, str],
        drop_ins: Sequence[str],
        checks: Sequence[Check],
        *,
        has_code: bool,
        is_drained: bool,
    ) -> None:
        changes = {"units": units, "drop_ins": drop_ins, "has_code": has_code}
        self._shell.call("releases.switch", 600, checks=checks, is_drained=is_drained, **changes)

    @checking_answer
    def undo(self) -> list[Check]:
        return [Check(*check) for check in self._shell.call("releases.undo", 600)]

    def reopen(self) -> None:
        self._shell.call("releases.reopen", 600)

    def commit(self) -> None:
        self._shell.call("releases.commit", 600)

    def forget_releases(self) -> None:
        """No rollback is possible afterwards, and the next deployment starts all services together."""
        self._shell.run_step("forget_releases")

    # The data of etcd and the keys, which a worker can have from its time as a master

    @checking_answer
    def read_free_bytes(self) -> int:
        """Returns the room for etcd's data."""
        return int(self._shell.run_step("read_free_bytes"))

    def set_data_aside(self, folder: str) -> None:
        """Moves the data of a stopped member into a folder of its directory."""
        self._shell.run_step("set_data_aside", folder)

    def set_keys_aside(self, folder: str, *, with_certificates: bool) -> None:
        """Moves the copy of the keys and the access to an external etcd into a folder of /etc/kubernetes."""
        self._shell.run_step("set_keys_aside", folder, *([layout.PKI, layout.ENCRYPTION] if with_certificates else []))
