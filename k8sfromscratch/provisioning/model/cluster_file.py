"""Reads a cluster file, and finds the line for each error in it.

    text ─► values ─► `ClusterSpec` (a lab) or `OwnMachines`, which validate them
         └► places    ("workers", "0", "name") → cluster.yaml:7

`composition` adds the values of extended files and of Terraform, and decrypts them. A copy has all these values, with
the secrets encrypted again, so it needs no other file.

Paths in the file are relative to its directory. A copy from `save` has a link to the original next to it, so that its
paths keep their meaning. If variables override fields, the copy has their values, and its first line names these fields.

The user's file is read with `yaml_12`. Copies are also stored in backups and snapshots, so their format never changes: it
is YAML 1.1, as PyYAML reads it.
"""

import atexit
import re
import shutil
import tempfile
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Self, TypeVar, get_args

import yaml
from pydantic import BaseModel, ValidationError
from pydantic.fields import FieldInfo

from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.errors import InputUnavailable, SpecError, describe_os_error
from k8sfromscratch.provisioning.migrations import RENAMED_FIELDS
from k8sfromscratch.provisioning.model import yaml_12
from k8sfromscratch.provisioning.model.composition.documents import load_copy, read_document
from k8sfromscratch.provisioning.model.composition.encryption import Encryption, drop_tokens, open_file
from k8sfromscratch.provisioning.model.composition.extending import EXTENDS, merge_bases
from k8sfromscratch.provisioning.model.composition.secret_fields import hide_values, refuse_exposed_passwords
from k8sfromscratch.provisioning.model.composition.terraform import TERRAFORM, add_machines
from k8sfromscratch.provisioning.model.sections.credentials import SECRET_ERROR, hide_password
from k8sfromscratch.provisioning.model.sections.section import STORED
from k8sfromscratch.provisioning.model.settings import describe_problem
from k8sfromscratch.provisioning.model.state_directory import FILE_NAME
from k8sfromscratch.provisioning.model.yaml_12 import Location
from k8sfromscratch.provisioning.paths import ROOT, paths_relative_to, read_user_text
from k8sfromscratch.provisioning.permissions import write_private
from k8sfromscratch.provisioning.plan import HIDDEN

OWN_PROVIDER = "ssh"
"""The value of `provider` for the user's own machines."""
LAB_FILE = ROOT / "inventories" / "lab.yaml"
RECORDED_HEADER = """# Do not edit: `make lab`, Vagrant and pyinfra write this file again with each deployment.
# Change your inventory or inventories/lab.yaml instead. Checksum: """
"""The beginning of a file that `recording` writes. Existing files and backups are recognized by this text."""
OVERRIDES_HEADER = "# These fields are not those of the original file: "

Model = TypeVar("Model", bound=BaseModel)


@dataclass(frozen=True)
class ClusterFile:
    path: Path
    text: str = ""
    values: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """They contain the plain secrets. `build_copy` and `build_public_values` have none."""
    places: Mapping[Location, str] = field(default_factory=dict)
    word_places: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The last place of each single value, and the place of each field."""
    origins: Mapping[str, str] = field(default_factory=dict)
    """The fields whose values do not come from the text, each with its source, such as `LAB_WORKERS`."""
    is_copy: bool = False
    """Whether a deployment has written it, possibly with an earlier release."""
    is_empty: bool = False
    """Whether its text has no value. The user may have lost its content."""
    is_resized: bool = False
    """Whether `values` has other sizes of pools than the text. They are no overrides, which later commands would repeat."""
    is_composed: bool = False
    """Whether `values` are also from extended files, from sops or from Terraform."""
    bases: tuple[Path, ...] = ()
    """The files that it extends, also indirectly."""
    encryption: Encryption = field(default_factory=Encryption)
    locked: str = ""
    """Why sops cannot decrypt this copy. `values` then lacks the encrypted ones, and `parse` fails."""

    @classmethod
    def read(cls, path: Path, *, is_copy: bool = False) -> Self:
        """Raises SpecError if the file cannot be read or decrypted, is not a mapping in YAML, or repeats a key.

        `is_copy` is for a copy without its link.
        """
        try:
            is_copy = is_copy or _build_link_path(path).is_symlink()
        except PermissionError as error:
            raise SpecError(describe_os_error(error, path)) from error
        except OSError as error:
            raise SpecError(f"{path}: {error.strerror}") from error
        document = read_document(path, is_copy=is_copy)
        if not is_copy:
            document = add_machines(merge_bases(document))
            refuse_exposed_passwords(document)
        return cls(
            path,
            document.text,
            document.values,
            document.places,
            document.word_places,
            is_copy=is_copy,
            is_empty=document.is_empty,
            is_composed=document.is_composed,
            bases=document.bases,
            encryption=document.encryption,
        )

    @classmethod
    def read_applied(cls, path: Path) -> Self:
        """Reads the copy of the last deployment. It is `locked` if the user has replaced or lost its keys."""
        try:
            return cls.read(path)
        except InputUnavailable as error:
            text = read_user_text(path)
            advice = "After a change of the keys, `kfs cluster apply` replaces this copy of the cluster file."
            return cls(path, text, drop_tokens(load_copy(text)), is_copy=True, locked=f"{error}\n{advice}")

    def validate(self, model: type[Model], directories: Iterable[Path]) -> Model:
        """Returns the values as a model. `directories` are those for relative paths. Raises ValidationError."""
        with paths_relative_to(*directories):
            return model.model_validate(self.values, context=STORED if self.is_copy else None)

    def parse(self, model: type[Model], directories: Iterable[Path]) -> Model:
        """Works like `validate`, but raises SpecError with the line or the variable of each error."""
        if self.locked:
            raise InputUnavailable(self.locked)
        if self.is_empty and not self.is_copy:
            raise SpecError(
                f"{self.path} is empty or has only comments: write the cluster's fields into it, or run"
                " `kfs cluster init --force`"
            )
        try:
            return self.validate(model, directories)
        except ValidationError as error:
            # Without a cause, because pydantic's own text repeats the values.
            raise SpecError(
                "\n".join(self.explain(problem, model.model_fields) for problem in error.errors())
            ) from None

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
        """The directories in which a relative path is searched. That of a variable can begin in the working directory."""
        directories = [self.original.parent]
        if self.is_copy and self.original.resolve() == LAB_FILE:  # stored paths can be relative to the checkout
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
        write_private(path, self.build_copy(values))

    def read_saved_s(self) -> float:
        """Returns the Unix time at which `save` has written this copy. A resize of a pool changes only its text."""
        link = _build_link_path(self.path)
        return (link if link.is_symlink() else self.path).lstat().st_mtime

    def build_copy(self, values: Mapping[str, Any] | None = None) -> str:
        """Returns the text of a copy. It is the user's own text if that has the same meaning in a copy."""
        is_unchanged = values is None and not self.origins and not self.is_resized
        if self.locked:
            return self.text
        if is_unchanged and (self.is_copy or (not self.is_composed and _is_unambiguous(self.text))):
            return self.text
        header = f"{OVERRIDES_HEADER}{', '.join(sorted(self.origins))}\n" if self.origins else ""
        return header + yaml.safe_dump(self.encryption.seal(self.values if values is None else values), sort_keys=False)

    def build_public_values(self) -> dict[str, Any]:
        """Returns the values without secrets, for people to read."""
        return hide_values(self.values, self.encryption)

    def adopt_secrets(self, other: "ClusterFile") -> Self:
        """Returns a file whose copies can also have values of `other`, and keep them encrypted."""
        return replace(self, encryption=other.encryption | self.encryption)

    def build_original(self) -> str:
        """Returns the text of a user's file with the meaning of this copy."""
        if self.is_empty:
            return "{}\n"
        for text in set(self.encryption.texts.values()):
            if open_file(text, self.path)[0] == self.values:
                return text  # sops can edit it
        before, _, after = self.text.partition(RECORDED_HEADER)
        text = before + after.partition("\n")[2]  # without "Do not edit" and its checksum
        if _is_unambiguous(text):
            return text
        return dump_for_user(self.encryption.seal(self.values))

    def save_temporarily(self, values: Mapping[str, Any] | None = None) -> Path:
        """Returns a copy that is deleted when this process ends."""
        directory = Path(tempfile.mkdtemp(prefix="kfs-"))
        atexit.register(shutil.rmtree, directory, ignore_errors=True)
        self.save(directory / FILE_NAME, values)
        return directory / FILE_NAME

    def save_for_programs(self) -> Path:
        """Returns a file from which another process reads these values, without the variables."""
        return self.save_temporarily() if self.origins or self.is_resized else self.path.absolute()

    def locate_field(self, name: str) -> str:
        """Returns `FILE:LINE`, or the variable that overrides the field."""
        return self.origins.get(name) or self.locate({"loc": [name]})

    def locate(self, problem: Any) -> str:
        """Returns `FILE:LINE` for an error of pydantic.

        An error about several fields has no location. It gets the line of the first field or value that it mentions.
        """
        location = tuple(map(str, problem["loc"]))
        found = [self.places.get(location[:length]) for length in range(len(location), 0, -1)]
        if location in (("masters",), ("workers",)):  # the short form of a pool's count
            found.append(self.places.get(("pools", location[0].removesuffix("s"), "count")))
        if not location:
            words = (word.rstrip(".:") for word in re.findall(r"[\w./:-]{3,}", describe_problem(problem)))
            found = [self.word_places.get(word) for word in words]
        return next(filter(None, found), f"{self.path}:1")

    def explain(self, problem: Any, fields: Mapping[str, Any]) -> str:
        """Returns a message such as `cluster.yaml:3: workers: Input should be a valid integer (got 'two')`.

        `fields` are pydantic's fields of the file.
        """
        hint = describe_input(problem)
        if self.encryption.has_value(problem["input"]):
            hint = " (it is encrypted)"
            problem = problem | {"msg": str(problem["msg"]).replace(repr(problem["input"]), HIDDEN)}
        if problem["loc"] and problem["loc"][0] in self.origins:
            source = f"from {self.origins[problem['loc'][0]]}"
            return describe_problem(problem) + (f"{hint[:-1]}, {source})" if hint else f" ({source})")
        if not problem["loc"] and self.origins:
            hint = f" (with values from {', '.join(dict.fromkeys(self.origins.values()))})"
        if problem["type"] == "string_type" and isinstance(problem["input"], int | float):
            hint += ": put it in quotes"
        elif problem["type"] in ("string_type", "string_pattern_mismatch"):
            invalid = _find_field(fields, problem["loc"])
            hint += f". It needs: {invalid.description}" if invalid and invalid.description else ""
        if problem["type"] == "extra_forbidden":
            *section, name = map(str, problem["loc"])
            parent = _find_field(fields, section)
            if close := suggest_field(
                name, _find_model_fields(parent.annotation) if parent else [*fields, EXTENDS, TERRAFORM]
            ):
                hint = f": do you mean {close}?"
            elif not section:
                hint = ": this provider has no such field"
        return f"{self.locate(problem)}: {describe_problem(problem)}{hint}"


def suggest_field(unknown: str, fields: Iterable[str]) -> str:
    """Returns the field that the user has probably meant, or an empty string."""
    return "".join(get_close_matches(RENAMED_FIELDS.get(unknown, unknown), list(fields), 1, 0.75))


def describe_input(problem: Any) -> str:
    """Returns ` (got 'two')` for an error of pydantic about a single value, and otherwise an empty string."""
    value = problem["input"]
    if not problem["loc"] or problem["type"] in ("extra_forbidden", SECRET_ERROR):
        return ""
    if isinstance(value, str) and re.search(r"^\s*[\[{]|: |\n", value):
        return ""  # a whole section as YAML text, which can contain secrets
    if value is None:
        return " (it has no value)"
    return decrypted.hide(
        f" (got {hide_password(value) if isinstance(value, str) else value!r})"
        if isinstance(value, str | int | float)
        else ""
    )


def _find_field(fields: Mapping[str, Any], location: Iterable[object]) -> FieldInfo | None:
    """Returns the innermost field at a location such as `pools.worker`. Its parts are fields, keys or indexes."""
    found = None
    for part in map(str, location):
        if part in fields:
            found = fields[part]
            fields = _find_model_fields(found.annotation)
    return found


def _find_model_fields(annotation: Any) -> Mapping[str, Any]:
    """Returns the fields of the first model in a type such as `list[Hook] | None`."""
    own = getattr(annotation, "model_fields", {})
    return own or next(filter(None, map(_find_model_fields, get_args(annotation))), {})


def _build_link_path(path: Path) -> Path:
    return path.with_name(f"{path.name}.original")


def _is_unambiguous(text: str) -> bool:
    """Returns whether a copy and a user's file with this text have the same values. `repr` distinguishes 1 from true."""
    with suppress(yaml.YAMLError, ValueError):
        return repr(load_copy(text)) == repr(yaml_12.load(text))
    return False


class _QuotingDumper(yaml.SafeDumper):
    """Also quotes the texts that only YAML 1.2 or Helm read as numbers or booleans."""


_QuotingDumper.add_implicit_resolver("!other", re.compile(r"[-+.0-9]|[yYnN]$"), None)


def dump_for_user(values: Mapping[str, Any]) -> str:
    """Returns the text of a user's file with these values."""
    return yaml.dump(dict(values), Dumper=_QuotingDumper, sort_keys=False, allow_unicode=True)
