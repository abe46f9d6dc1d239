"""Parses the Corefile, CoreDNS's configuration file, into server blocks and their directives.

    (logs) {                          a snippet, which `import logs` inserts
        log
    }
    example.org:53 example.net {      the keys of a server block
        import logs
        forward . 192.0.2.1 {         a directive: its arguments
            policy sequential         and its options
        }
    }

`settings` checks what the directives mean. Text in quotes is one word, `#` starts a comment, and `{$NAME}` is an
environment variable. `import` also inserts files, which the caller reads.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from k8sfromscratch.common.records import record

IMPORTS_MAX = 1_000
"""Limits files and snippets that import each other."""

_ENVIRONMENT = re.compile(r"\{\$([^{}$]+)\}|\{%([^{}%]+)%\}")


@record
class Position:
    file: str
    line: int


class CorefileError(ValueError):
    """The configuration is not valid. The text contains the file and the line, in CoreDNS's format."""

    def __init__(self, position: Position, message: str) -> None:
        super().__init__(f"{position.file}:{position.line} - Error during parsing: {message}")


@record
class Line:
    """The words of one line. A quoted word can contain line breaks."""

    words: tuple[str, ...]
    position: Position

    @property
    def name(self) -> str:
        return self.words[0]

    @property
    def args(self) -> tuple[str, ...]:
        return self.words[1:]

    def error(self, message: str) -> CorefileError:
        return CorefileError(self.position, message)


@record
class Directive:
    """One directive with the options in its braces."""

    line: Line
    options: tuple[Line, ...] = ()


@record
class ServerBlock:
    keys: tuple[str, ...]
    position: Position
    directives: tuple[Directive, ...]


ReadFiles = Callable[[str, str], Sequence[tuple[str, str]]]
"""Receives the pattern of an `import` and the path of the importing file. Returns the path and content of each file."""


def parse_corefile(
    content: str,
    path: str,
    read_files: ReadFiles,
    is_directive: Callable[[str], bool],
    environment: Mapping[str, str] | None = None,
) -> list[ServerBlock]:
    """Parses the Corefile at `path`. Raises CorefileError."""
    return _Parser(read_files, is_directive, environment or {}).parse(content, path)


def _split_lines(content: str, path: str) -> list[Line]:
    """Splits the content into words and groups them by line."""
    lines: list[Line] = []
    words: list[str] = []
    word: list[str] | None = None
    number = start = 1
    is_quoted = is_comment = False
    i = 0

    def end_word() -> None:
        nonlocal word
        if word is not None:
            words.append("".join(word))
            word = None

    while i < len(content):
        char = content[i]
        i += 1
        if is_quoted:
            assert word is not None
            if char == "\\" and content[i : i + 1] == '"':
                word.append('"')
                i += 1
            elif char == '"':
                is_quoted = False
                end_word()
            else:
                number += char == "\n"
                word.append(char)
        elif char == "\n":
            end_word()
            if words:
                lines.append(Line(tuple(words), Position(path, start)))
                words = []
            number, is_comment = number + 1, False
            start = number
        elif is_comment:
            continue
        elif char.isspace():
            end_word()
        elif char == "#":
            is_comment = True
        elif char == '"' and word is None:
            word, is_quoted = [], True
        else:
            word = word or []
            word.append(char)
    if is_quoted:
        raise CorefileError(Position(path, start), "a quoted text is not closed")
    end_word()
    if words:
        lines.append(Line(tuple(words), Position(path, start)))
    return lines


@dataclass(slots=True)
class _Parser:
    read_files: ReadFiles
    is_directive: Callable[[str], bool]
    environment: Mapping[str, str]
    snippets: dict[str, list[Line]] = field(default_factory=dict)
    imports: int = 0

    def parse(self, content: str, path: str) -> list[ServerBlock]:
        lines = _split_lines(content, path)
        blocks: list[ServerBlock] = []
        while lines:
            if lines[0].name == "import":
                lines = self._import(lines[0]) + lines[1:]
                continue
            keys, lines = self._read_keys(lines)
            name = keys.name
            if len(keys.words) == 1 and name.startswith("(") and name.endswith(")"):
                if name[1:-1] in self.snippets:
                    raise keys.error(f"redeclaration of previously declared snippet {name[1:-1]}")
                self.snippets[name[1:-1]], lines = _read_braces(keys, lines)
            else:
                if lines and lines[0].words == ("{",):
                    inside, lines = _read_braces(keys, lines)
                else:  # a file with one server block needs no braces
                    inside, lines = lines, []
                blocks.append(ServerBlock(keys.words, keys.position, tuple(self._read_directives(inside))))
        return blocks

    def _read_keys(self, lines: list[Line]) -> tuple[Line, list[Line]]:
        """Returns the keys before the brace, and the other lines. A comma at the end continues the keys."""
        words: list[str] = []
        for i, line in enumerate(lines):
            words += line.words
            if words[-1] == "{" and len(words) > 1:
                rest = [Line(("{",), line.position), *lines[i + 1 :]]
                return self._clean_keys(words[:-1], lines[0]), rest
            if words[-1] == "}":
                raise line.error("Unexpected '}' because no matching opening brace")
            if not words[-1].endswith(","):
                return self._clean_keys(words, lines[0]), lines[i + 1 :]
        raise lines[0].error("Unexpected EOF")

    def _clean_keys(self, words: Sequence[str], line: Line) -> Line:
        keys = [key for word in words for key in self._replace(word).split(",") if key]
        if not keys or "{" in keys:
            raise line.error("a server block needs a zone before its opening brace")
        return Line(tuple(keys), line.position)

    def _read_directives(self, lines: list[Line]) -> list[Directive]:
        found: list[Directive] = []
        while lines:
            line, lines = self._replace_words(lines[0]), lines[1:]
            if line.name == "import":
                lines = self._import(line) + lines
                continue
            if not self.is_directive(line.name):
                raise line.error(f"Unknown directive '{line.name}'")
            if line.words[-1] != "{":
                found.append(Directive(line))
                continue
            inside, lines = _read_braces(line, [Line(("{",), line.position), *lines])
            options = self._read_options(inside)
            found.append(Directive(Line(line.words[:-1], line.position), tuple(options)))
        return found

    def _read_options(self, lines: list[Line]) -> list[Line]:
        options: list[Line] = []
        while lines:
            line, lines = self._replace_words(lines[0]), lines[1:]
            if line.name == "import":
                lines = self._import(line) + lines
            elif line.words[-1] == "{":
                raise line.error(f"the option '{line.name}' takes no braces")
            else:
                options.append(line)
        return options

    def _import(self, line: Line) -> list[Line]:
        if len(line.words) != 2:
            raise line.error("import takes exactly one argument: a snippet, a file, or a pattern with *")
        self.imports += 1
        if self.imports > IMPORTS_MAX:
            raise line.error(f"maximum number of imports ({IMPORTS_MAX}) exceeded")
        pattern = self._replace(line.args[0])
        if pattern in self.snippets:
            return self.snippets[pattern]
        files = self.read_files(pattern, line.position.file)
        if not files and not any(char in pattern for char in "*?["):
            raise line.error(f"File to import not found: {pattern}")
        return [imported for path, content in files for imported in _split_lines(content, path)]

    def _replace_words(self, line: Line) -> Line:
        return Line(tuple(self._replace(word) for word in line.words), line.position)

    def _replace(self, word: str) -> str:
        """Replaces environment variables. A variable that is not set is empty."""
        return _ENVIRONMENT.sub(lambda match: self.environment.get(match[1] or match[2], ""), word)


def _read_braces(owner: Line, lines: list[Line]) -> tuple[list[Line], list[Line]]:
    """Returns the lines between the braces, and those after them. `lines` begins with the opening brace."""
    if not lines or lines[0].words != ("{",):
        raise owner.error(f"'{owner.name}' needs an opening brace")
    depth = 1
    for i, line in enumerate(lines[1:], 1):
        if "}" in line.words and len(line.words) > 1:
            raise line.error("a closing brace needs its own line")
        depth += (line.words[-1] == "{") - (line.words == ("}",))
        if depth == 0:
            return lines[1:i], lines[i + 1 :]
    raise owner.error(f"the brace of '{owner.name}' is not closed")
