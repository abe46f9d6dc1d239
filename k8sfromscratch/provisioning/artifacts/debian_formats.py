"""Debian's formats: the index of packages, versions, dependencies and .deb files (Debian Policy, chapters 5 and 7).

Nothing here reads a file or the network. `debian` downloads the data and checks it first.
"""

import io
import lzma
import posixpath
import re
import tarfile
from collections import deque
from collections.abc import Iterable, Iterator
from functools import cached_property
from itertools import zip_longest

from k8sfromscratch.machine_tool.packages import DebianPackage
from k8sfromscratch.provisioning.artifacts.tree import Entry, Tree, make_link
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError

Fields = dict[str, str]

MERGED = ("bin", "sbin", "lib", "lib64")
"""Directories that are links into /usr."""
_FIELD = re.compile(r"^([^\s:]+):[ \t]*(.*(?:\n[ \t].*)*)", re.MULTILINE)
_RELATION = re.compile(r"\s*([^\s:(]+)(?::\S+)?\s*(?:\(\s*([<=>]+)\s*([^\s)]+)\s*\))?")
_OPERATORS = {"<<": (-1,), "<=": (-1, 0), "=": (0,), ">=": (0, 1), ">>": (1,)}
_XZ_MAGIC = b"\xfd7zXZ"
_AR_MAGIC_BYTES = 8
_AR_HEADER_BYTES = 60


def parse_fields(paragraph: str) -> Fields:
    return dict(_FIELD.findall(paragraph))


def describe_package(fields: Fields) -> DebianPackage:
    """The field `Source` has the name and the version only if they differ from the package's (Policy §5.6.1)."""
    name = fields["Package"]
    version = fields["Version"]
    source, _, source_version = fields.get("Source", name).removesuffix(")").partition(" (")
    return DebianPackage(name, version, fields["Architecture"], source, source_version or version)


def compare_versions(first: str, second: str) -> int:
    """Returns -1, 0 or 1 if the first version is earlier than the second, equal to it, or later (Policy §5.6.12)."""
    for first_part, second_part in zip(_split_version(first), _split_version(second), strict=True):
        for left, right in zip_longest(_weigh(first_part), _weigh(second_part), fillvalue=([0], 0)):
            if left != right:
                return -1 if left < right else 1
    return 0


def _split_version(version: str) -> tuple[str, str, str]:
    epoch, rest = version.split(":", 1) if ":" in version else ("0", version)
    upstream, revision = rest.rsplit("-", 1) if "-" in rest else (rest, "0")
    return epoch, upstream, revision


def _weigh(part: str) -> Iterator[tuple[list[int], int]]:
    """Yields a key for each text with its following number. The order is: tilde, end of the text, letters, others."""
    for text, number in re.findall(r"(\D*)(\d*)", part):
        yield [*map(_weigh_character, text), 0], int(number or 0)


def _weigh_character(character: str) -> int:
    if character == "~":
        return -1
    return ord(character) if character.isalpha() else ord(character) + 256


class Index:
    """The latest version of each package in several `Packages` files. Only paragraphs that are used are parsed."""

    def __init__(self, texts: Iterable[str]) -> None:
        self._paragraphs: dict[str, list[str]] = {}
        for text in texts:
            for part in text.split("\n\n"):
                if paragraph := part.strip("\n"):
                    name = paragraph.partition("\n")[0].removeprefix("Package: ")
                    self._paragraphs.setdefault(name, []).append(paragraph)

    def find(self, name: str) -> Fields | None:
        latest = None
        for fields in map(parse_fields, self._paragraphs.get(name, ())):
            if latest is None or compare_versions(fields["Version"], latest["Version"]) > 0:
                latest = fields
        return latest

    def list_with(self, text: str) -> list[str]:
        """Returns the packages whose paragraph has a line that begins with the text."""
        return sorted(name for name, versions in self._paragraphs.items() if f"\n{text}" in versions[-1])

    @cached_property
    def _providers(self) -> dict[str, list[str]]:
        providers: dict[str, list[str]] = {}
        for name in self.list_with("Provides:"):
            for (provided, _, _), *_ in _parse_relations((self.find(name) or {}).get("Provides", "")):
                providers.setdefault(provided, []).append(name)
        return providers

    def resolve(self, names: Iterable[str]) -> list[Fields]:
        """Returns the packages and all that they depend on, sorted by name. Raises ProvisioningError if one does not exist.

        Choices between alternatives are made last, so that a package that is needed anyway is preferred.
        """
        chosen: dict[str, Fields] = {}
        waiting = deque(("the recipe", self._list_candidates([(name, "", "")])[:1], name) for name in names)
        while waiting:
            user, candidates, wanted = waiting.popleft()
            if not candidates:
                raise ProvisioningError(
                    f"Debian has no package {wanted}, which {user} needs", code=Code.MIRROR_OUTDATED
                )
            if any(candidate["Package"] in chosen for candidate in candidates):
                continue
            package = chosen[candidates[0]["Package"]] = candidates[0]
            for alternatives in _parse_relations(f"{package.get('Pre-Depends', '')},{package.get('Depends', '')}"):
                found = self._list_candidates(alternatives)
                (waiting.append if len(found) > 1 else waiting.appendleft)(
                    (package["Package"], found, alternatives[0][0])
                )
        return [chosen[name] for name in sorted(chosen)]

    def _list_candidates(self, alternatives: list[tuple[str, str, str]]) -> list[Fields]:
        """Returns the packages that satisfy a dependency, with the preferred one first."""
        candidates = []
        for name, operator, version in alternatives:
            package = self.find(name)
            if package and (not operator or compare_versions(package["Version"], version) in _OPERATORS[operator]):
                candidates.append(package)
            candidates += filter(None, map(self.find, self._providers.get(name, ())))
        return candidates


def _parse_relations(text: str) -> Iterator[list[tuple[str, str, str]]]:
    """Yields the alternatives of each relation as name, operator and version: `a (>= 1) | b:any, c`."""
    for relation in text.split(","):
        matches = filter(None, map(_RELATION.match, relation.split("|")))
        if alternatives := [(match[1], match[2] or "", match[3] or "") for match in matches]:
            yield alternatives


def unpack(name: str, deb: bytes) -> Tree:
    """Returns the files of a package. Those of the directories `MERGED` go below /usr."""
    tree = Tree()
    data = _find_data(deb)
    if data.startswith(_XZ_MAGIC):
        data = lzma.decompress(data)  # other threads run meanwhile, which they hardly do with tarfile's small reads
    with tarfile.open(fileobj=io.BytesIO(data)) as tar:
        for member in tar:
            path = _merge(member.name)
            if member.islnk():
                tree.add(path, tree.entries[_merge(member.linkname)])
            elif member.issym():
                # Some packages have a link in /bin to their file in /usr/bin, or the reverse.
                if path not in tree.entries and posixpath.normpath(member.name) not in MERGED:
                    tree.add(path, make_link(member.linkname))
            elif path != "." and (member.isreg() or member.isdir()):
                stream = tar.extractfile(member)
                kind = tarfile.REGTYPE if stream else tarfile.DIRTYPE
                content, package = (stream.read(), name) if stream else (b"", "")
                tree.add(path, Entry(kind, member.mode, content, "", member.uid, member.gid, package))
    return tree


def combine(packages: Iterable[Tree]) -> Tree:
    """Returns the files of unpacked packages, with the links `MERGED`. A link replaces no file of an earlier package."""
    tree = Tree()
    for package in packages:
        for path, entry in package.entries.items():
            if not entry.target or path not in tree.entries:
                tree.add(path, entry)
    for directory in MERGED:
        if f"usr/{directory}" in tree.entries:
            tree.add(directory, make_link(f"usr/{directory}"))
    return tree


def _merge(name: str) -> str:
    path = posixpath.normpath(name)
    return f"usr/{path}" if path.partition("/")[0] in MERGED else path


def _find_data(deb: bytes) -> bytes:
    """Returns the member data.tar.* of the package, which is an `ar` archive."""
    offset = _AR_MAGIC_BYTES
    while header := deb[offset : offset + _AR_HEADER_BYTES]:
        start = offset + _AR_HEADER_BYTES
        size = int(header[48:58])
        if header.startswith(b"data.tar"):
            return deb[start : start + size]
        offset = start + size + size % 2
    raise ProvisioningError("a Debian package contains no data.tar")
