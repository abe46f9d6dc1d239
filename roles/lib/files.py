"""Operations for files. One round trip compares content, mode and owner, and another writes the files that differ."""

import hashlib
import re
import shlex
import stat
from collections.abc import Generator, Mapping, Sequence
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from pyinfra.api.command import FunctionCommand
from pyinfra.api.operation import operation
from pyinfra.context import host

from k8sfromscratch.provisioning.plan import build_diff
from k8sfromscratch.roles.lib.commands import FRESH, File, Steps
from k8sfromscratch.roles.lib.facts import Files, FileState, Texts
from k8sfromscratch.roles.lib.plan import THIS_HOST, announce, wants_diff
from k8sfromscratch.roles.lib.read_ahead import read_fact, reads
from k8sfromscratch.roles.lib.renewed import keep_renewed

TEMPLATES = Environment(
    loader=FileSystemLoader(Path(__file__).parents[2] / "templates"),
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    keep_trailing_newline=True,
)


def quote_for_systemd(word: str) -> str:
    """Returns the text of an argument in `ExecStart`, from which systemd reads exactly `word` (systemd.service(5)).

    The word must not contain a line break.
    """
    word = word.replace("%", "%%").replace("$", "$$")
    if re.fullmatch(r"""[^\s"'\\;]+""", word):
        return word
    return '"' + word.replace("\\", "\\\\").replace('"', '\\"') + '"'


def quote_for_yaml(name: str) -> str:
    """Returns a lowercase name, with quotes if YAML could read a number or a constant, such as `2024` or `no`."""
    return f'"{name}"' if re.fullmatch(r"y|n|yes|no|on|off|true|false|null|[-0-9][-0-9a-fox]*", name) else name


TEMPLATES.filters |= {"systemd_word": quote_for_systemd, "yaml_name": quote_for_yaml}


def render(template: str, **values: Any) -> str:
    """Renders a template in `templates/`. Raises an error if a variable of the template is missing."""
    return TEMPLATES.get_template(template).render(**values)


@reads(lambda wanted, unwanted=(): {Files: [*(file.path for file in wanted), *unwanted]})
@operation()
def files(wanted: Sequence[File], unwanted: Sequence[str] = ()) -> Generator[Steps, None, None]:
    """Writes the files that differ and creates their directories. Removes the files at the paths in `unwanted`."""
    present = read_fact(Files, paths=[*(file.path for file in wanted), *unwanted])
    changed = [file for file in keep_renewed(wanted, present) if not is_as_wanted(file, present.get(file.path))]
    removed = [path for path in unwanted if path in present]
    announce_files(changed, present)
    for path in removed:
        announce("delete", path)
    if changed or removed:
        yield Steps(*([f"rm -f {shlex.join(removed)}"] if removed else []), files=changed)


def announce_files(changed: Sequence[File], present: Mapping[str, FileState]) -> None:
    """Adds files that differ from their `present` state to the plan. With `--diff`, reads those without secrets."""
    edited = [file for file in changed if file.path not in present or present[file.path].sha256 != file.sha256]
    readable = [file for file in edited if wants_diff() and (int(file.mode, 8) & stat.S_IROTH or not file.has_secrets)]
    existing = [file.path for file in readable if file.path in present]
    texts = host.get_fact(Texts, paths=existing) if existing else {}
    for file in changed:
        diff = build_diff(texts.get(file.path, ""), file.content) if file in readable else ""
        if wants_diff() and file in edited and not diff:
            diff = "(not shown, because the file may contain secrets)"
        if (before := present.get(file.path)) is None:
            announce("create", file.path, diff=diff)
        else:
            announce("update", file.path, _describe_difference(file, before), diff=diff)


def _describe_difference(file: File, before: FileState) -> str:
    attributes = (
        f"{name} {getattr(before, name)} to {getattr(file, name)}"
        for name in ("mode", "owner", "group")
        if getattr(before, name) != getattr(file, name)
    )
    return ", ".join((*["content"] * (before.sha256 != file.sha256), *attributes))


@operation()
def control_host_file(wanted: File) -> Generator[FunctionCommand, None, None]:
    """Writes a file on the control host when the earlier operations have finished, not when pyinfra prepares the
    deployment.
    """
    present = control_host_state(wanted)
    if not is_as_wanted(wanted, present):
        announce("update" if present else "create", wanted.path, machine=THIS_HOST)
        yield FunctionCommand(write_on_control_host, (wanted,), {})


def control_host_state(file: File) -> FileState | None:
    """Returns the file's current state, or None. Owner and group are not compared, because the file belongs to the user
    that runs the deployment.
    """
    path = Path(file.path)
    if not path.is_file():
        return None
    digest = hashlib.sha256(path.read_bytes()).hexdigest()
    return FileState(digest, f"{path.stat().st_mode & 0o7777:o}", file.owner, file.group)


def write_on_control_host(state: Any, host: Any, file: File) -> bool:
    """Writes the file. pyinfra calls this function and requires the arguments `state` and `host`."""
    path = Path(file.path)
    path.parent.mkdir(parents=True, exist_ok=True)
    fresh = path.with_name(path.name + FRESH)
    fresh.unlink(missing_ok=True)
    fresh.touch(mode=int(file.mode, 8))
    fresh.write_text(file.content)
    fresh.replace(path)
    return True


def is_as_wanted(file: File, state: FileState | None) -> bool:
    return state is not None and (state.sha256, state.mode, state.owner, state.group) == (
        file.sha256,
        file.mode,
        file.owner,
        file.group,
    )
