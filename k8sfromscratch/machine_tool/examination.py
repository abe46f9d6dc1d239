"""Reads all that a diagnosis needs from this machine, at the same time. It changes nothing, and needs no API."""

import base64
import json
import os
import re
import secrets
import socket
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Any

from k8sfromscratch.core import backup_status
from k8sfromscratch.machine_tool import facts, layout, limits, probe, releases
from k8sfromscratch.machine_tool.check_pods import pod_program
from k8sfromscratch.machine_tool.waiting import TIMEOUT_FACTOR

CONNECT_S = 3.0
COMMAND_S = 10.0
SIZES_S = 3.0
NAME_SERVER_S = 1.5
NAME_SERVERS_MAX = 3
"""The C library ignores further ones."""
CRASH_S = 20
CRASHES_MIN = 2
"""A service crashes if it has started less than CRASH_S ago, and systemd has restarted it this often within a minute."""
RESTART_MESSAGE = "MESSAGE_ID=5eb03494b6584870a536b337290809b3"
"""systemd's SD_MESSAGE_UNIT_RESTART_SCHEDULED."""
UNKNOWN_AMOUNT = 2**64 - 1
"""Older releases of systemd print this number instead of `[not set]`."""
TCP_LISTEN = "0A"
DISKS = ("/var/lib", layout.ETCD_DATA, "/var/lib/kubelet", "/var/lib/containerd", layout.VOLUMES, "/var/log", "/opt")
CROWDED_BYTES = 2**30
"""With less free space, the volumes are measured."""


def read(
    checks: Mapping[str, Sequence[str]],
    ports: Sequence[tuple[str, int]],
    sysctls: Mapping[str, str],
    records: Sequence[str],
) -> dict[str, Any]:
    """Returns the fields of `provisioning.model.decisions.observations.Examination`. `records` are names of files among the keys."""
    began_s = time.time()
    with ThreadPoolExecutor(len(checks) + len(ports) + 2) as pool:
        resolved = pool.submit(_ask_name_servers, NAME_SERVER_S * TIMEOUT_FACTOR)
        installed = pool.submit(facts.read, with_nodes=False, with_release=True)
        errors = {name: pool.submit(probe.explain, words, TIMEOUT_FACTOR) for name, (_, words) in checks.items()}
        states = [(*target, pool.submit(_connect, *target, CONNECT_S * TIMEOUT_FACTOR)) for target in ports]
        services, drop_ins, tasks = _read_services({unit for unit, _ in checks.values()}, COMMAND_S * TIMEOUT_FACTOR)
        found = {"services": services, "disks": list(_read_disks()), "certificates": dict(_read_certificates())}
    edited = releases.list_differences(releases.ROOT, releases.GOOD) if releases.GOOD.exists() else []
    return {
        **found,
        **installed.result(),
        "problems": {name: (checks[name][0], error.result()) for name, error in errors.items() if error.result()},
        "closed_ports": [(address, port, state.result()) for address, port, state in states if state.result()],
        "usage": [*limits.read_usage(), *tasks],
        "unwritable": dict(limits.list_unwritable()),
        "name_servers": resolved.result(),
        "listening_ports": _list_listening_ports(),
        "wrong_sysctls": [
            key for key, value in sysctls.items() if _read(f"/proc/sys/{key.replace('.', '/')}") != value
        ],
        "changed_files": [*(f"/{name}" for name in edited), *drop_ins],
        "is_restore_unfinished": Path(layout.ETCD_DATA, "restore-unfinished").exists(),
        "has_etcd_data": Path(layout.ETCD_DATA, "db/data.mdb").exists(),
        "keys": _read_records(records),
        "backup": _read(backup_status.FILE) if "kfs-backup.timer" in services else "",
        "clock_s": (began_s, time.time()),
    }


def _read(path: str | Path) -> str:
    with suppress(OSError):
        return Path(path).read_text(errors="replace").strip()
    return ""


def _run(timeout_s: float, *argv: str) -> str:
    try:
        return subprocess.run(argv, capture_output=True, text=True, errors="replace", timeout=timeout_s).stdout.strip()
    except subprocess.TimeoutExpired:
        raise TimeoutError(
            f"{argv[0]} does not respond within {timeout_s:g} s, so the machine may need a reboot"
        ) from None


def _connect(address: str, port: int, timeout_s: float) -> str:
    try:
        socket.create_connection((address, port), timeout_s).close()
    except OSError as error:
        return "refused" if isinstance(error, ConnectionRefusedError) else "blocked"
    return ""


def _ask_name_servers(timeout_s: float) -> dict[str, str]:
    """Returns the status with which each name server of the machine responds for an outside name, or ""."""
    name = f"kfs-check-{secrets.token_hex(3)}.{pod_program.OUTSIDE_ZONE}"

    def ask(server: str) -> str:
        for _ in range(2):  # a datagram can be lost
            with suppress(OSError):
                return pod_program.ask(server, pod_program.DNS_PORT, name, timeout_s)
        return ""

    servers = pod_program.list_name_servers()[:NAME_SERVERS_MAX]
    with ThreadPoolExecutor(NAME_SERVERS_MAX) as pool:
        return dict(zip(servers, pool.map(ask, servers), strict=True))


def _list_listening_ports() -> list[int]:
    sockets = (line.split() for table in ("tcp", "tcp6") for line in _read(f"/proc/net/{table}").splitlines())
    return sorted({int(local.rpartition(":")[2], 16) for _, local, _, state, *_ in sockets if state == TCP_LISTEN})


def _list_units() -> list[Path]:
    return [releases.ROOT / name for name in releases.list_files(releases.ROOT) if name.startswith(releases.UNITS)]


def _read_services(
    required: set[str], timeout_s: float
) -> tuple[dict[str, tuple[str, bool, str]], list[str], list[tuple[str, int, int]]]:
    """Also returns the drop-ins of our components, and the usage of TasksMax. A trigger stands for its service."""
    own = set()
    for file in _list_units():
        own.add(next(filter(Path.exists, map(file.with_suffix, layout.TRIGGERS)), file).name)
    names = sorted(own | required)
    services = {}
    drop_ins = []
    tasks = []
    wanted = (
        "--property=LoadState,ActiveState,SubState,UnitFileState,NRestarts,DropInPaths,ExecMainStartTimestampMonotonic"
        ",TasksCurrent,TasksMax"
    )
    for name, block in zip(names, _run(timeout_s, "systemctl", "show", wanted, *names).split("\n\n"), strict=False):
        unit = dict(line.partition("=")[::2] for line in block.splitlines())
        state = "running" if unit.get("ActiveState") in ("active", "activating", "reloading") else "stopped"
        log = _explain_crashes(name, unit, timeout_s) if state == "running" else ""
        if unit.get("LoadState") == "not-found":
            state = "missing"
        elif log:
            state = "crashing"
        services[name] = state, unit.get("UnitFileState") == "enabled", log
        if f"ExecStart={layout.VENV}/" in _read(Path(layout.UNITS, name)):
            drop_ins += [path for path in unit.get("DropInPaths", "").split() if f"/{name}.d/" in path]
        used = unit.get("TasksCurrent", "")
        limit = unit.get("TasksMax", "")
        if used.isdecimal() and limit.isdecimal() and int(used) < UNKNOWN_AMOUNT:
            tasks.append((f"TasksMax of {name}", int(used), int(limit)))
    return services, drop_ins, tasks


def _explain_crashes(name: str, unit: Mapping[str, str], timeout_s: float) -> str:
    """Returns the last line of the service before its last end, or "" if it does not crash."""
    age_s = time.monotonic() - int(unit.get("ExecMainStartTimestampMonotonic") or 0) / 1e6
    if int(unit.get("NRestarts") or 0) < CRASHES_MIN or (age_s > CRASH_S and unit["SubState"] != "auto-restart"):
        return ""
    journal = ("journalctl", "--quiet", "--since=-60s")
    restarts = _run(timeout_s, *journal, "--output=short-unix", f"UNIT={name}", RESTART_MESSAGE).splitlines()
    times_s = [float(line.split()[0]) for line in restarts]
    if len(times_s) < CRASHES_MIN:
        return ""
    if unit["SubState"] != "auto-restart" and age_s > 2 * max(new - old for old, new in pairwise(times_s)):
        return ""  # it was repaired: a restart by hand does not always reset NRestarts
    lines = _run(timeout_s, *journal, "--output=cat", f"--until=@{times_s[-1]}", f"_SYSTEMD_UNIT={name}")
    return lines.rpartition("\n")[2][-300:] or "it logs nothing"


def _read_disks() -> Iterator[tuple[str, int, bool, str]]:
    """Yields each file system once. An overlay has its own device, but the figures of the file system below it."""
    seen = set()
    for path in filter(os.path.isdir, DISKS):
        found = os.statvfs(path)
        free_bytes = found.f_bavail * found.f_frsize
        if (identity := (found.f_blocks, found.f_files, free_bytes >> 26)) not in seen:
            seen.add(identity)
            largest = _find_largest_volume() if free_bytes < CROWDED_BYTES else ""
            yield path, free_bytes, bool(found.f_favail or not found.f_files), largest


def _find_largest_volume() -> str:
    """With `-x`, du would skip all files of an overlay, because their device differs from that of their folder."""
    with suppress(TimeoutError):
        if volumes := [*map(str, Path(layout.VOLUMES).glob("*"))]:
            sizes = (line.split("\t") for line in _run(SIZES_S, "du", "-sm", *volumes).splitlines())
            size_mb, path = max(((int(size), path) for size, path in sizes), default=(0, ""))
            return f"{Path(path).name} with {size_mb} MB"
    return ""


def _read_certificates() -> Iterator[tuple[str, tuple[float, ...]]]:
    """Yields the files that the units name. Of several CAs in a file, the last one counts."""
    from cryptography import x509

    units = "\n".join(map(_read, _list_units()))
    for path in sorted({*re.findall(rf"{layout.KUBERNETES}/[\w/-]+\.(?:crt|kubeconfig)\b", units)}):
        text = _read(path)
        try:
            inline = re.search(r"client-certificate-data: (\S+)", text)
            held = x509.load_pem_x509_certificates(base64.b64decode(inline[1]) if inline else text.encode())
        except ValueError:
            yield path, ()
        else:
            used = held[-1 if path.endswith("ca.crt") else 0]
            yield path, (used.not_valid_before_utc.timestamp(), used.not_valid_after_utc.timestamp())


def _read_records(names: Sequence[str]) -> str:
    with suppress(ValueError, KeyError, TypeError):
        keys = json.loads(_read(layout.KEYS))
        return json.dumps(keys | {"files": {name: keys["files"][name] for name in names if name in keys["files"]}})
    return ""
