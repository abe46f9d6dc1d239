"""Reads one file of a cluster's description, decrypts it if necessary, and finds the line of each value."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.errors import SpecError, describe_os_error
from k8sfromscratch.provisioning.migrations import migrate_cluster_file
from k8sfromscratch.provisioning.model import yaml_12
from k8sfromscratch.provisioning.model.composition.encryption import EMBEDDED, Encryption, open_copy, open_file
from k8sfromscratch.provisioning.model.yaml_12 import Location
from k8sfromscratch.provisioning.paths import read_user_text


@dataclass(frozen=True)
class Document:
    """The values of one file, or of several merged ones. A *place* is a text such as `base.yaml:7`."""

    path: Path
    text: str = ""
    """As it is in `path`, so without plain secrets."""
    values: Mapping[str, Any] = field(default_factory=dict)
    places: Mapping[Location, str] = field(default_factory=dict)
    word_places: Mapping[str, str] = field(default_factory=dict)
    """The last place of each single value, and the place of each field."""
    blanks: frozenset[Location] = frozenset()
    """The keys after which the text has nothing, not even `null`."""
    encryption: Encryption = field(default_factory=Encryption)
    bases: tuple[Path, ...] = ()
    """The files that it extends, also indirectly."""
    is_empty: bool = False
    """Whether its text has no value. The user may have lost its content."""
    is_composed: bool = False
    """Whether it has other values than its text: from other files, from sops or from Terraform."""

    def locate(self, *location: str) -> str:
        """Returns the place of a value, or of the nearest section around it."""
        found = (self.places.get(location[:length]) for length in range(len(location), 0, -1))
        return next(filter(None, found), f"{self.path}:1")


def read_document(path: Path, *, is_copy: bool = False) -> Document:
    """Raises SpecError if the file cannot be read or decrypted, is not a mapping in YAML, or repeats a key."""
    try:
        text = read_user_text(path)
    except PermissionError as error:
        raise SpecError(describe_os_error(error, path)) from error
    except OSError as error:
        raise SpecError(f"{path}: {error.strerror}") from error
    except ValueError as error:
        raise SpecError(str(error)) from error
    try:
        values = load_copy(text) if is_copy else yaml_12.load(text)
    except (yaml.YAMLError, ValueError) as error:
        line, cause = yaml_12.explain(error, text)
        raise SpecError(f"{path}:{line}: {cause}") from error
    if values is None:
        return Document(path, text, is_empty=True)
    if not isinstance(values, dict):
        raise SpecError(f"{path}:1: must contain a mapping of fields to values")
    encryption = Encryption()
    if sops.find_format(text, path.name):
        values, encryption = open_file(text, path)
    elif EMBEDDED in values:
        values, encryption = open_copy(values, path)
    root = yaml_limits.compose(text) if is_copy else yaml_12.compose(text)
    assert root is not None
    return _index(Document(path, text, values, encryption=encryption, is_composed=bool(encryption.values)), root)


def load_copy(text: str) -> Any:
    values = yaml_limits.load(text)
    return migrate_cluster_file(values) if isinstance(values, dict) else values


def _index(document: Document, root: yaml.Node) -> Document:
    """Adds the places. Raises SpecError for a value that nothing has decrypted."""
    for _, _, node in yaml_12.walk(root):
        if isinstance(node, yaml.SequenceNode):
            node.value = [item for item in node.value if not sops.is_comment(item.value)]
    names = {*map(str, document.values)}
    nodes = [entry for entry in yaml_12.walk(root) if not entry[0] or entry[0][0] in names]
    places = {location: f"{document.path}:{line}" for location, line, _ in nodes}
    scalars = {location: node for location, _, node in nodes if isinstance(node, yaml.ScalarNode)}
    may_have_tokens = sops.has_inner_document(document.values)
    words = {}
    for location, node in scalars.items():
        if sops.is_token(node.value) and node.value not in document.encryption.values and not may_have_tokens:
            raise SpecError(
                f"{places[location]}: {'.'.join(location)}: this value is encrypted, but the file lacks the section `sops`"
                " that belongs to it: restore the file, and change it only with sops"
            )
        if location != ("provider",):
            word = str(document.encryption.values.get(node.value, node.value))
            words[word] = f"{document.path}:{node.start_mark.line + 1}"
    words |= {str(key): places[key,] for key in document.values if key != "name" and (key,) in places}
    blanks = frozenset(location for location, node in scalars.items() if not node.value and not node.style)
    return replace(document, places=places, word_places=words, blanks=blanks)
