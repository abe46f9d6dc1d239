"""Reads a cluster file, and finds the line for each error in it.

    text ─► values ─► `ClusterSpec` (a lab) or `OwnMachines`, which validate them
         └► lines     ("workers", "0", "name") → 7

Paths in the file are relative to its directory. A copy from `save` has a link to the original next to it, so that its
paths keep their meaning. If variables override fields, the copy has their values, and its first line names these fields.
"""

import atexit
import re
import shutil
import tempfile
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Self, get_args

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning.cluster.settings import describe_problem
from k8sfromscratch.provisioning.cluster.state_directory import FILE_NAME
from k8sfromscratch.provisioning.errors import SpecError, describe_os_error
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.permissions import write_private
from k8sfromscratch.provisioning.plan import hide_secrets

OWN_PROVIDER = "ssh"
"""The value of `provider` for the user's own machines."""
LAB_FILE = ROOT / "inventories" / "lab.yaml"
RECORDED_HEADER = """# Do not edit: `make lab`, Vagrant and pyinfra write this file again with each deployment.
# Change your inventory or inventories/lab.yaml instead. Checksum: """
"""The beginning of a file that `recording` writes. Existing files and backups are recognized by this text."""
OVERRIDES_HEADER = "# These fields are not those of the original file: "

Location = tuple[str, ...]
"""The keys and indexes that lead to a value."""


@dataclass(frozen=True)
class ClusterFile:
    path: Path
    text: str = ""
    values: Mapping[str, Any] = field(default_factory=dict)
    lines: Mapping[Location, int] = field(default_factory=dict)
    word_lines: Mapping[str, int] = field(default_factory=dict)
    """The last line of each scalar value, and the line of each field."""
    origins: Mapping[str, str] = field(default_factory=dict)
    """The fields whose values do not come from the text, each with its source, such as `LAB_WORKERS`."""

    @classmethod
    def read(cls, path: Path) -> Self:
        """Raises SpecError if the file cannot be read, is not a mapping in YAML, or repeats a key."""
        try:
            text = path.read_text(encoding="utf-8")
            values = yaml_limits.load(text)
        except PermissionError as error:
            raise SpecError(describe_os_error(error, path)) from error
        except OSError as error:
            raise SpecError(f"{path}: {error.strerror}") from error
        except yaml.MarkedYAMLError as error:
            mark = error.problem_mark or error.context_mark
            reason = ", ".join(filter(None, (error.context, error.problem)))
            raise SpecError(f"{path}:{mark.line + 1 if mark else 1}: this is not valid YAML: {reason}") from error
        except (yaml.YAMLError, ValueError) as error:
            raise SpecError(f"{path}: this is not valid YAML: {error}") from error
        if values is None:
            return cls(path, text)
        if not isinstance(values, dict):
            raise SpecError(f"{path}:1: must contain a mapping of fields to values")
        lines: dict[Location, int] = {}
        word_lines: dict[str, int] = {}
        _index(path, yaml_limits.compose(text), (), lines, word_lines)
        word_lines |= {str(key): lines[key,] for key in values if key != "name" and (key,) in lines}
        if "cluster" in values:
            line = lines.get(("cluster",), 1)
            lines["name",] = line
            if "name" in values:
                raise SpecError(f"{path}:{line}: cluster: this is an earlier spelling of `name`: remove one of them")
            values["name"] = values.pop("cluster")
        return cls(path, text, values, lines, word_lines)

    @property
    def lists_own_machines(self) -> bool:
        """Whether the provider is `ssh`. This is the default if the masters are a list."""
        if "provider" in self.values:
            return bool(self.values["provider"] == OWN_PROVIDER)
        return isinstance(self.values.get("masters"), list)

    @property
    def original(self) -> Path:
        """The absolute path of the file that the user wrote. It may no longer exist."""
        link = _build_link_path(self.path)
        return link.readlink() if link.is_symlink() else self.path.absolute()

    @property
    def directories(self) -> list[Path]:
        """The directories in which a relative path is searched."""
        directories = [self.original.parent]
        if self.original.resolve() == LAB_FILE:
            directories.append(ROOT)
        if self.origins:
            directories.append(Path())
        return directories

    @property
    def saved_overrides(self) -> dict[str, Any]:
        """The values of a copy that were overrides when it was saved."""
        first_line = self.text.partition("\n")[0]
        if not first_line.startswith(OVERRIDES_HEADER):
            return {}
        names = first_line.removeprefix(OVERRIDES_HEADER).split(", ")
        return {name: self.values[name] for name in names if name in self.values}

    def override(self, values: Mapping[str, Any], origin: str) -> Self:
        origins = {**self.origins, **dict.fromkeys(values, origin)}
        return replace(self, values={**self.values, **values}, origins=origins)

    def save(self, path: Path, values: Mapping[str, Any] | None = None) -> None:
        """Writes a copy, with other `values` if there are any."""
        original = self.original
        link = _build_link_path(path)
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(original)
        write_private(path, self._dump(values))

    def _dump(self, values: Mapping[str, Any] | None) -> str:
        if values is None and not self.origins:
            return self.text
        header = f"{OVERRIDES_HEADER}{', '.join(sorted(self.origins))}\n" if self.origins else ""
        return header + yaml.safe_dump(dict(self.values if values is None else values), sort_keys=False)

    def save_temporarily(self, values: Mapping[str, Any] | None = None) -> Path:
        """Returns a copy that is deleted when this process ends."""
        directory = Path(tempfile.mkdtemp(prefix="kfs-"))
        atexit.register(shutil.rmtree, directory, ignore_errors=True)
        self.save(directory / FILE_NAME, values)
        return directory / FILE_NAME

    def save_for_programs(self) -> Path:
        """Returns a file from which another process reads these values, without the variables."""
        return self.save_temporarily() if self.origins else self.path.absolute()

    def locate_field(self, name: str) -> str:
        """Returns `FILE:LINE`, or the variable that overrides the field."""
        return self.origins.get(name) or self.locate({"loc": [name]})

    def locate(self, problem: Any) -> str:
        """Returns `FILE:LINE` for an error of pydantic.

        An error about several fields has no location. It gets the line of the first field or value that it mentions.
        """
        location = tuple(map(str, problem["loc"]))
        found = [self.lines.get(location[:length]) for length in range(len(location), 0, -1)]
        if not location:
            words = (word.rstrip(".:") for word in re.findall(r"[\w./:-]{3,}", describe_problem(problem)))
            found = [self.word_lines.get(word) for word in words]
        return f"{self.path}:{next(filter(None, found), 1)}"

    def explain(self, problem: Any, fields: Mapping[str, Any]) -> str:
        """Returns a message such as `cluster.yaml:3: workers: Input should be a valid integer (got 'two')`.

        `fields` are pydantic's fields of the file.
        """
        hint = describe_input(problem)
        if problem["loc"] and problem["loc"][0] in self.origins:
            value = hide_secrets(repr(problem["input"]))
            return f"{describe_problem(problem)} (got {value}, from {self.origins[problem['loc'][0]]})"
        if not problem["loc"] and self.origins:
            hint = f" (with values from {', '.join(dict.fromkeys(self.origins.values()))})"
        if problem["type"] == "extra_forbidden":
            *section, name = map(str, problem["loc"])
            if close := get_close_matches(name, _find_fields(fields, section), 1, 0.75):
                hint = f": do you mean {close[0]}?"
            elif not section:
                hint = ": this provider has no such field"
        return f"{self.locate(problem)}: {describe_problem(problem)}{hint}"


def describe_input(problem: Any) -> str:
    """Returns ` (got 'two')` for an error of pydantic about a single value, and otherwise an empty string."""
    is_single = problem["loc"] and isinstance(problem["input"], str | int | float | None)
    return (
        f" (got {hide_secrets(repr(problem['input']))})" if is_single and problem["type"] != "extra_forbidden" else ""
    )


def _find_fields(fields: Mapping[str, Any], section: Iterable[str]) -> Mapping[str, Any]:
    """Returns the fields of a section such as `pools.worker`. Its parts are fields, keys of dicts, or indexes of lists."""
    for part in section:
        if part in fields:
            fields = _find_model_fields(fields[part].annotation)
    return fields


def _find_model_fields(annotation: Any) -> Mapping[str, Any]:
    """Returns the fields of the first model in a type such as `list[Hook] | None`."""
    own = getattr(annotation, "model_fields", {})
    return own or next(filter(None, map(_find_model_fields, get_args(annotation))), {})


def _build_link_path(path: Path) -> Path:
    return path.with_name(f"{path.name}.original")


def _index(path: Path, node: yaml.Node, at: Location, lines: dict[Location, int], word_lines: dict[str, int]) -> None:
    """Adds the lines of all values below `node`. PyYAML would silently drop the first of two equal keys."""
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            location = (*at, str(key.value))
            line = key.start_mark.line + 1
            if location in lines:
                raise SpecError(f"{path}:{line}: {key.value} is already set in line {lines[location]}")
            lines[location] = line
            _index(path, value, location, lines, word_lines)
    elif isinstance(node, yaml.SequenceNode):
        for position, item in enumerate(node.value):
            lines[*at, str(position)] = item.start_mark.line + 1
            _index(path, item, (*at, str(position)), lines, word_lines)
    elif at != ("provider",):
        word_lines[node.value] = node.start_mark.line + 1
