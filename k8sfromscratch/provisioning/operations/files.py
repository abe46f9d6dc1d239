"""Operations for files. One round trip compares content, mode and owner, and another writes the files that differ."""

import hashlib
import shlex
import stat
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from pyinfra.api import FunctionCommand, StringCommand
from pyinfra.context import host, state

from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import CertificateFile, File, archive, build_write_commands
from k8sfromscratch.provisioning.notices import logger
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.facts import Certificates, Files, FileState, Texts, read_fact
from k8sfromscratch.provisioning.operations.read_ahead import Reads
from k8sfromscratch.provisioning.plan import THIS_HOST, Change, build_diff, format_change


class Steps(StringCommand):
    """Writes files and then runs shell commands in order, until one fails. All that takes one round trip."""

    def __init__(self, *commands: str, files: Sequence[File] = ()) -> None:
        self.commands = commands
        self.files = tuple(files)
        # Hardened machines have the umask 077, with which the components' users could not enter new directories.
        words = "umask 022; " + " && ".join((*build_write_commands(files), *commands))
        if files:
            super().__init__(words, _stdin=archive(files))
        else:
            super().__init__(words)


def list_reads(wanted: Sequence[File], paths: Sequence[str] = ()) -> Reads:
    """Returns the facts that `select_changed` needs for these files, and the state of further paths."""
    return {
        Files: [*(file.path for file in wanted), *paths],
        Certificates: [file.path for file in wanted if isinstance(file, CertificateFile)],
    }


@machine_operation(lambda wanted, unwanted=(), **_: list_reads(wanted, unwanted))
def files(
    machine: Machine, wanted: Sequence[File], unwanted: Sequence[str] = (), *, unless: Callable[[], bool] = bool
) -> Commands:
    """Writes the files that differ and creates their directories. Removes the files at the paths in `unwanted`.

    `unless` is called when the earlier operations have ended.
    """
    if unless():
        return
    present = read_fact(machine, Files, [*(file.path for file in wanted), *unwanted])
    changed = select_changed(machine, wanted, present)
    removed = [path for path in unwanted if path in present]
    for path in removed:
        machine.announce("delete", path)
    if changed or removed:
        yield Steps(*([f"rm -f {shlex.join(removed)}"] if removed else []), files=changed)


@machine_operation()
def control_host_file(machine: Machine, wanted: File) -> Commands:
    """Writes a file on the control host when the earlier operations have finished. It belongs to the current user."""
    path = Path(wanted.path)
    found = (
        (hashlib.sha256(path.read_bytes()).hexdigest(), f"{stat.S_IMODE(path.stat().st_mode):o}")
        if path.is_file()
        else None
    )
    if found != (wanted.sha256, wanted.mode):
        machine.announce("update" if found else "create", wanted.path, place=THIS_HOST)
        yield FunctionCommand(lambda state, host: wanted.write_on_control_host(), (), {})


def select_changed(machine: Machine, wanted: Iterable[File], present: Mapping[str, FileState]) -> list[File]:
    """Returns the files that differ from their `present` state, and adds them to the plan.

    A certificate that the machine has renewed stays. With `--diff`, this reads the files that contain no secrets.
    """
    kept = _keep_renewed(machine, list(wanted), present)
    changed = [
        file for file in kept if present.get(file.path) != FileState(file.sha256, file.mode, file.owner, file.owner)
    ]
    edited = [file for file in changed if file.path not in present or present[file.path].sha256 != file.sha256]
    diffs = _build_diffs(edited, present) if state.config.DIFF else {}
    for file in changed:
        before = present.get(file.path)
        action, detail = ("update", _describe_difference(file, before)) if before else ("create", "")
        machine.announce(action, file.path, detail, diff=diffs.get(file.path, ""))
        if file.path in diffs and machine.deployment.is_executing:
            logger.info("\n".join(format_change(Change(machine.name, action, file.path, detail, diffs[file.path]))))
    return changed


def _keep_renewed(machine: Machine, wanted: list[File], present: Mapping[str, FileState]) -> list[File]:
    differing = {
        file.path: file
        for file in wanted
        if isinstance(file, CertificateFile) and file.path in present and present[file.path].sha256 != file.sha256
    }
    texts = read_fact(machine, Certificates, list(differing)) if differing else {}
    now = machine.deployment.clock.now()
    kept = {
        path: replace(file, content=file.keep_renewed(texts.get(path, ""), now)) for path, file in differing.items()
    }
    return [kept.get(file.path, file) for file in wanted]


def _build_diffs(edited: Sequence[File], present: Mapping[str, FileState]) -> dict[str, str]:
    readable = [file for file in edited if int(file.mode, 8) & stat.S_IROTH or not file.has_secrets]
    readable = [file for file in readable if decrypted.hide(file.content) == file.content]
    existing = [file.path for file in readable if file.path in present]
    texts = host.get_fact(Texts, items=existing) if existing else {}
    hidden = {file.path: "(not shown, because the file may contain secrets)" for file in edited}
    return hidden | {file.path: build_diff(decrypted.hide(texts.get(file.path, "")), file.content) for file in readable}


def _describe_difference(file: File, before: FileState) -> str:
    pairs = {"mode": (before.mode, file.mode), "owner": (before.owner, file.owner), "group": (before.group, file.owner)}
    differences = ["content"] if before.sha256 != file.sha256 else []
    differences += [f"{name} {old} to {new}" for name, (old, new) in pairs.items() if old != new]
    return ", ".join(differences)
