"""Switches a machine to new code and units, and back. It needs only Python's standard library.

    /opt/k8sfromscratch.next       new code, prepared while the services run: a venv, or only the project's package
    STATE/good/                    units, settings and add-ons at the end of the last successful deployment
    STATE/undo/, ….undo            the units and the code that an unfinished deployment has replaced
    STATE/previous/, ….previous    `good` and the code before the last upgrade
    /opt/k8sfromscratch.layers/    the node bundle. Each venv has links to its layers.

Keys, certificates and data never go back. Each command can be repeated, and continues if the connection breaks.
"""

import json
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.linux.file_locks import lock_file
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.layout import TRIGGERS

ROOT = Path("/")
VENV = ROOT / "opt/k8sfromscratch"
NEXT = VENV.with_suffix(".next")
UNDO_CODE = VENV.with_suffix(".undo")
PREVIOUS_CODE = VENV.with_suffix(".previous")
LAYERS = VENV.with_suffix(".layers")
LAYER_LINKS = ("system", "runtime")
PROCESSES = ROOT / "proc"
STATE = ROOT / "var/lib/k8sfromscratch/release"
GOOD = STATE / "good"
UNDO = STATE / "undo"
PREVIOUS = STATE / "previous"
LEFT_OVER = (UNDO_CODE, UNDO, NEXT, STATE / "restored")
"""What `commit` removes."""
PACKAGES = "lib/python*/site-packages/k8sfromscratch*"
MASTERS_STAMP = VENV / "masters.stamp"
UNITS = "etc/systemd/system"
MANIFESTS = "etc/kubernetes/manifests.d"
SETTINGS = (
    "etc/containerd/config.toml",
    "etc/containerd/containerd-spec.json",
    "etc/docker/daemon.json",
    "etc/docker/registry/config.yml",
    "etc/kubernetes/audit-policy.yaml",
    "etc/kubernetes/authentication.yaml",
    "etc/kubernetes/containerd-spec.json",
    "etc/kubernetes/containerd.toml",
    "etc/kubernetes/kubelet.yaml",
    "etc/kubernetes/log-collector.credentials",
    "etc/kubernetes/proxy.env",
    "etc/kubernetes/scheduler.yaml",
    f"{MANIFESTS}/*.yaml",
)
"""The files of the roles that go back with the units. A test compares them with what the roles write."""
KUBECONFIGS = ("etc/kubernetes/kubelet.kubeconfig", "etc/kubernetes/kube-proxy.kubeconfig")
SERVER = re.compile(r"(?<=server: )\S+")
BALANCER = f"{UNITS}/apiserver-balancer.service"
BALANCER_URL = "https://127.0.0.1:6444"
INPUTS = re.compile(rb"^Environment=KFS_INPUTS=.*\n", re.MULTILINE)
STOP_CONTAINERS = (
    "systemctl stop kubelet; for task in $(ctr -n k8s.io tasks ls -q); do ctr -n k8s.io tasks kill -a -s KILL $task;"
    " done; docker ps -q --filter label=io.kubernetes.pod.uid 2>/dev/null | xargs -r docker kill;"
    " rm -f /var/lib/kubelet/cpu_manager_state /var/lib/kubelet/memory_manager_state"
)
"""A drain leaves the pods of DaemonSets and static pods. The kubelet creates their containers again."""


def list_files(root: Path) -> list[str]:
    """Returns the relative paths of our units and settings below `root`."""
    units = [path for path in root.glob(f"{UNITS}/*.service") if path.is_file() and INPUTS.search(path.read_bytes())]
    settings = [path for pattern in SETTINGS for path in root.glob(pattern)]
    return sorted(str(path.relative_to(root)) for path in (*units, *settings))


def list_differences(one: Path, other: Path, *, with_inputs: bool = True) -> list[str]:
    def read(path: Path) -> bytes | None:
        if not path.exists():
            return None
        content = path.read_bytes()
        return content if with_inputs else INPUTS.sub(b"", content)

    return [name for name in sorted({*list_files(one), *list_files(other)}) if read(one / name) != read(other / name)]


def copy(source: Path, target: Path) -> None:
    """Replaces a file atomically, with the mode and owner of `source`."""
    target.parent.mkdir(parents=True, exist_ok=True)
    found = source.stat()
    draft = target.with_name(target.name + ".new")
    replace_file(target, source.read_bytes(), found.st_mode, owner=(found.st_uid, found.st_gid), draft=draft)


def write(target: Path, text: str) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    replace_file(target, text.encode(), draft=target.with_name(target.name + ".new"))


def remove(directory: Path) -> None:
    """Renames first, so that no half of a directory remains under its name."""
    gone = directory.with_name(directory.name + ".gone")
    shutil.rmtree(gone, ignore_errors=True)
    if directory.exists():
        try:
            directory.rename(gone)
        except OSError:  # overlayfs does not rename directories of its lower layers
            (directory / "project.stamp").unlink(missing_ok=True)
            gone = directory
        shutil.rmtree(gone)


def move(source: Path, target: Path) -> None:
    remove(target)
    target.parent.mkdir(parents=True, exist_ok=True)
    try:
        source.rename(target)
    except OSError:
        fresh = target.with_name(target.name + ".new")
        remove(fresh)
        run("cp", "--archive", str(source), str(fresh))
        fresh.rename(target)
        remove(source)


def is_venv(code: Path) -> bool:
    return (code / "bin").exists()


def install_code(source: Path, backup: Path | None = None) -> None:
    """Replaces the installed code with `source`, and moves what it replaces to `backup`."""
    if is_venv(source):
        if backup:
            move(VENV, backup)
        move(source, VENV)
        return
    if backup:
        remove(backup)
        for stamp in VENV.glob("*.stamp"):
            copy(stamp, backup / stamp.name)
    (VENV / "project.stamp").unlink(missing_ok=True)
    for old in sorted(VENV.glob(PACKAGES)):
        if backup:
            move(old, backup / old.relative_to(VENV))
        remove(old)
    for new in sorted(source.glob(PACKAGES)):
        move(new, VENV / new.relative_to(source))
    copy(source / "project.stamp", VENV / "project.stamp")
    remove(source)


def save(target: Path) -> None:
    fresh = target.with_name(target.name + ".new")
    remove(fresh)
    fresh.mkdir()
    for name in list_files(ROOT):
        copy(ROOT / name, fresh / name)
    write(fresh / "servers.json", json.dumps(read_servers()))
    move(fresh, target)


def read_servers() -> dict[str, str]:
    """Returns the URL of the apiserver in each of the node's kubeconfigs."""
    found = {name: SERVER.search((ROOT / name).read_text()) for name in KUBECONFIGS if (ROOT / name).exists()}
    return {name: match[0] for name, match in found.items() if match}


def restore_servers() -> None:
    """A worker gets its balancer when the cluster gets more masters. Without it, its kubeconfigs need the earlier URL."""
    earlier = {} if (ROOT / BALANCER).exists() else read_json(GOOD / "servers.json")
    for name, url in read_servers().items():
        if url == BALANCER_URL and name in earlier:
            write(ROOT / name, SERVER.sub(earlier[name], (ROOT / name).read_text()))


def run(*words: str) -> None:
    if subprocess.run(words, check=False).returncode != 0:
        raise ToolError(f"{' '.join(words)} has failed")


def read_json(path: Path) -> dict[str, Any]:
    return json.loads(path.read_text()) if path.exists() else {}


def read_code(venv: Path) -> dict[str, Any] | None:
    """Returns the release in a directory, or None if its installation is incomplete."""
    try:
        hashes = [(venv / f"{part}.stamp").read_text().strip() for part in ("dependencies", "project")]
        (package,) = venv.glob("lib/python*/site-packages/k8sfromscratch")
        text = (package / "__init__.py").read_text()
    except (OSError, ValueError):
        return None
    version = re.search(r'^__version__ = "(.+)"', text, re.M)
    data_format = re.search(r"^DATA_FORMAT = (\d+)", text, re.M)
    if version is None:
        return None
    return {
        "version": version[1],
        "data_format": int(data_format[1]) if data_format else 0,  # `check_version` refuses such a release
        "identity": " ".join(hashes),
    }


def find_changed_code() -> str:
    """Returns a file or directory that was changed after its installation, or ""."""
    newer = [word for stamp in VENV.glob("*.stamp") for word in ("-newer", str(stamp))]
    folders = [VENV / "bin", VENV / "lib", *([MASTERS_STAMP.with_suffix("")] if MASTERS_STAMP.exists() else [])]
    command = ["find", *map(str, folders), "-name", "__pycache__", "-prune", "-o", *newer, "-print"]
    return "".join(subprocess.run(command, capture_output=True, text=True, check=False).stdout.splitlines()[-1:])


def read_layer(layer: Path) -> dict[str, Any]:
    """Returns the `date` and the `packages` of a layer. Both are empty if it is missing or damaged."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        contents = json.loads((layer / "contents.json").read_text())
        return {"date": str(contents["date"]), "packages": [*map(str, contents["packages"])]}
    return {"date": "", "packages": []}


def remove_unused_layers() -> None:
    """Keeps those of the present and the previous release, and those of running programs, such as the shims of pods."""
    links = [venv / name for venv in (VENV, PREVIOUS_CODE) for name in LAYER_LINKS]
    links += [process / "exe" for process in PROCESSES.glob("[0-9]*")]
    references = [(root / name).read_text(errors="replace") for root in (ROOT, PREVIOUS) for name in list_files(root)]
    for link in links:
        with suppress(OSError):
            references.append(os.readlink(link))
    for layer in sorted(LAYERS.glob("*")):
        if not any(f"{LAYERS.name}/{layer.name}" in reference for reference in references):
            (layer / "stamp").unlink(missing_ok=True)
            shutil.rmtree(layer)


def describe() -> dict[str, Any]:
    """Returns the fields of `provisioning.connections.installation.Installed`."""
    journal = read_json(UNDO / "journal.json")
    current = read_code(VENV)
    has_upgrade = (PREVIOUS / "after").exists()
    earlier_code = UNDO_CODE if journal else PREVIOUS_CODE
    system, runtime = (read_layer(VENV / name) for name in LAYER_LINKS)
    return {
        "current": current,
        "packages": system["packages"] + runtime["packages"],
        "bundle_date": system["date"],
        "changed_file": find_changed_code() if current else "",
        "has_master_packages": MASTERS_STAMP.exists() and MASTERS_STAMP.with_suffix("").exists(),
        "next": read_code(NEXT),
        "earlier": read_code(earlier_code) if journal or has_upgrade else None,
        "units": [Path(name).name for name in list_files(ROOT) if name.startswith(UNITS)],
        "has_checkpoint": GOOD.exists(),
        "is_committed": GOOD.exists() and not any(map(Path.exists, LEFT_OVER)) and not list_differences(ROOT, GOOD),
        "is_restored": (STATE / "restored").exists(),
        "unfinished": journal.get("units", []) if journal else None,
        "was_drained": (journal or read_json(PREVIOUS / "journal.json")).get("is_drained", False),
        "is_rollback": journal.get("is_rollback", False),
        "changed_since": list_differences(ROOT, PREVIOUS / "after", with_inputs=False) if has_upgrade else [],
    }


@contextmanager
def _changing() -> Iterator[None]:
    """Lets a change continue if the connection breaks, and keeps a second one away from it."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    STATE.mkdir(parents=True, exist_ok=True)
    STATE.chmod(0o700)
    os.umask(0o077)
    with (STATE / "lock").open("w") as lock:
        lock_file(lock)
        try:
            yield
        except OSError as error:
            raise ToolError(f"{error}: repair this, and run the command again") from None


@_changing()
def checkpoint() -> None:
    if not GOOD.exists():
        save(GOOD)


@_changing()
def switch(
    units: Mapping[str, str], drop_ins: Sequence[str], has_code: bool, is_drained: bool, checks: Sequence[Any]
) -> None:
    """Installs the units (name → text) and the new code, and restarts these units. Removes those without text."""
    journal = read_json(UNDO / "journal.json")
    for name in units.keys() - set(journal.get("units", ())):
        if (ROOT / UNITS / name).exists():
            copy(ROOT / UNITS / name, UNDO / name)
    all_units = sorted({*units, *journal.get("units", ())})
    was_drained = is_drained or journal.get("is_drained", False)
    write(UNDO / "journal.json", json.dumps({"units": all_units, "is_drained": was_drained, "checks": checks}))
    if is_drained and units:
        subprocess.run(STOP_CONTAINERS, shell=True, check=False)
    if has_code:
        if read_code(UNDO_CODE) and is_venv(NEXT) and not is_venv(UNDO_CODE):
            install_code(UNDO_CODE)  # the earlier package needs the dependencies that are replaced now
        install_code(NEXT, None if read_code(UNDO_CODE) else UNDO_CODE)
    for name, text in units.items():
        if text:
            write(ROOT / UNITS / name, text)
        else:
            remove_unit(name)
    for path in drop_ins:
        copy(ROOT / path.lstrip("/"), STATE.parent / "drop-ins" / path.lstrip("/"))
        (ROOT / path.lstrip("/")).unlink()
    if units:
        restart([name for name, text in units.items() if text])


def list_triggers(name: str) -> list[Path]:
    return list(filter(Path.exists, map((ROOT / UNITS / name).with_suffix, TRIGGERS)))


def remove_unit(name: str) -> None:
    if (ROOT / UNITS / name).exists():
        paths = [*list_triggers(name), ROOT / UNITS / name]
        run("systemctl", "--quiet", "disable", "--now", *(path.name for path in paths))
        for path in paths:
            path.unlink()


def restart(units: list[str]) -> None:
    """Leaves out the units that a timer or a socket starts."""
    units = [name for name in units if not list_triggers(name)]
    run("sync", "--file-system", str(VENV), str(STATE))
    if units:
        run("systemctl", "--quiet", "--no-reload", "enable", *units)
    run("systemctl", "daemon-reload")
    if units:
        run("systemctl", "restart", *units)


@_changing()
def undo() -> list[Any]:
    """Takes back an unfinished deployment, which `commit` then ends. Returns the checks of the restarted units."""
    for name in list_files(GOOD):
        if not name.startswith(UNITS):
            copy(GOOD / name, ROOT / name)
    journal = read_json(UNDO / "journal.json")
    if not journal:
        restore_servers()
        return []
    if journal["is_drained"] and not journal.get("is_undone"):
        subprocess.run(STOP_CONTAINERS, shell=True, check=False)
    if read_code(UNDO_CODE):
        install_code(UNDO_CODE)
    restored = [name for name in journal["units"] if (UNDO / name).exists()]
    for name in journal["units"]:
        if name in restored:
            copy(UNDO / name, ROOT / UNITS / name)
        else:
            remove_unit(name)
    restore_servers()
    restart([] if journal.get("is_undone") else restored)
    write(UNDO / "journal.json", json.dumps(journal | {"is_undone": True}))
    return [check for check in journal["checks"] if check[0] in restored]


@_changing()
def reopen() -> None:
    """Makes the last upgrade an unfinished one, so that `undo` takes it back."""
    fresh = UNDO.with_suffix(".new")
    remove(fresh)
    units = [name for name in list_differences(ROOT, PREVIOUS) if name.startswith(UNITS)]
    for name in units:
        if (PREVIOUS / name).exists():
            copy(PREVIOUS / name, fresh / Path(name).name)
    journal = read_json(PREVIOUS / "journal.json") | {"units": [Path(name).name for name in units]}
    journal["is_rollback"] = True
    write(fresh / "journal.json", json.dumps(journal))
    move(PREVIOUS_CODE, UNDO_CODE)
    remove(PREVIOUS / "after")
    move(PREVIOUS, GOOD)
    move(fresh, UNDO)


def record_late_addons() -> None:
    """After an upgrade with --limit, the add-ons follow in a later deployment. That change belongs to the upgrade."""
    after = PREVIOUS / "after"
    if after.exists() and not any(name.startswith(MANIFESTS) for name in list_differences(PREVIOUS, after)):
        for name in list_differences(ROOT, after):
            if name.startswith(MANIFESTS) and (ROOT / name).exists():
                copy(ROOT / name, after / name)


@_changing()
def commit() -> None:
    """Records that the machine is healthy as it is, and makes what the roles have written survive a power failure."""
    run("sync", "--file-system", *(str(folder) for folder in (ROOT / "etc", VENV, STATE) if folder.exists()))
    replaced = read_code(UNDO_CODE)
    # A power failure during `reopen` can leave the code without a journal.
    if replaced and replaced != read_code(VENV) and GOOD.exists() and (UNDO / "journal.json").exists():
        move(GOOD, PREVIOUS)
        copy(UNDO / "journal.json", PREVIOUS / "journal.json")
        move(UNDO_CODE, PREVIOUS_CODE)
        # An upgrade that has also made the machine a master must not remove its member of etcd.
        save(PREVIOUS / "after")
        if not (PREVIOUS / UNITS / "etcd.service").exists():
            (PREVIOUS / "after" / UNITS / "etcd.service").unlink(missing_ok=True)
    record_late_addons()
    (STATE / "restored").unlink(missing_ok=True)
    for directory in (UNDO_CODE, UNDO, NEXT):
        remove(directory)
    if not GOOD.exists() or list_differences(ROOT, GOOD):
        save(GOOD)
    remove_unused_layers()
