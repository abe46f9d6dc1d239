"""Parses command-line flags into dataclasses. Each field is a flag: `cluster_cidr` is `--cluster-cidr`.

The syntax is that of upstream's components (pflag): `--name value` or `--name=value`. A boolean flag without a value is
true, and its value must follow `=`. A flag with a list or with `key=value` pairs can be repeated, or its values
separated by commas. A flag with one letter can have one dash: `-v=4`, `-v 4` or `-v4`.

This module must not import modules that start threads or event loops, because pyinfra's roles use it under gevent.
"""

import re
import typing
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import Field, dataclass, fields
from typing import Annotated, Any, ClassVar, Self, dataclass_transform

from pydantic_core import ValidationError

from k8sfromscratch.api.times import parse_duration_s
from k8sfromscratch.component_base.flag_fields import REQUIRED, build_validator, strip_optional
from k8sfromscratch.component_base.flag_fields import flag as flag


def duration_s(value: object) -> object:
    """Converts Go's duration format (`1m30s`) to seconds. Returns a plain number unchanged. Raises ValueError."""
    if not isinstance(value, str) or re.fullmatch(r"\d+(\.\d*)?", value):
        return value
    return parse_duration_s(value)


Duration = Annotated[float, duration_s]
"""Seconds. Command lines can also use Go's format."""


def _check_unix_endpoint(value: object) -> object:
    if value and not str(value).startswith("unix:///"):
        raise ValueError("only unix:///PATH is supported")
    return value


UnixEndpoint = Annotated[str, _check_unix_endpoint]
"""The URL of a Unix socket, or empty."""


class FlagError(Exception):
    """A flag is invalid. The message is one line that names the flag and states what is wrong."""


@dataclass_transform(kw_only_default=True)
class Flags:
    """Each subclass is a frozen dataclass whose fields `flag` describes. `dataclasses.replace` returns a changed copy."""

    __dataclass_fields__: ClassVar[dict[str, Field[Any]]]
    fields: ClassVar[Mapping[str, Field[Any]]] = {}
    given: frozenset[str]
    """The fields that the caller has set."""
    accepts_one_dash: ClassVar[bool] = False
    """Whether `-name` means the same as `--name`, as in programs that use Go's package flag."""

    def __init_subclass__(cls) -> None:
        summary = cls.__doc__
        dataclass(init=False, frozen=True, kw_only=True)(cls)
        cls.__doc__ = summary  # `--help` would print the one that `dataclass` invents
        cls.fields = {field.name: field for field in fields(cls)}

    def __init__(self, **values: Any) -> None:
        """Raises pydantic's ValidationError for an invalid value, and ValueError for a contradiction."""
        vars(self).update(build_validator(*self.fields.values()).validate_python(values), given=frozenset(values))
        self.check()

    def check(self) -> None:
        """Raises ValueError if flags contradict each other."""

    def argv(self, always: Container[str] = ()) -> list[str]:
        """Returns a command line with the flags that differ from their defaults, and with the fields in `always`."""
        words: list[str] = []
        for name, field in self.fields.items():
            value = getattr(self, name)
            if name in always or value != field.metadata["default"]:
                words.append(f"--{name.replace('_', '-')}={_text(value)}")
        return words

    def format_flag(self, name: str) -> str:
        """Returns a field as `--flag=value` in a form that upstream's programs read too: a duration has its unit."""
        value = getattr(self, name)
        text = _format_duration(value) if self._is_duration(name) else _text(value)
        return f"--{name.replace('_', '-')}={text}"

    @classmethod
    def _is_duration(cls, name: str) -> bool:
        return cls.fields[name].type == Duration

    @classmethod
    def parse(cls, argv: Sequence[str]) -> Self:
        """Parses a command line. `--help` prints all flags and raises SystemExit(0). Raises FlagError."""
        return cls.from_texts(cls.read(argv))

    @classmethod
    def read(cls, argv: Sequence[str]) -> dict[str, list[str]]:
        """Returns the values of each flag on a command line as texts, by field. Handles `--help` and raises FlagError
        like `parse`.
        """
        given: dict[str, list[str]] = {}
        words = list(argv)
        while words:
            word = words.pop(0)
            if word in ("-h", "--help") or (word == "-help" and cls.accepts_one_dash):
                print(cls.help())
                raise SystemExit(0)
            name, equals, value = cls._split(word)
            field = cls._field(name)
            if not equals:
                if _kind(cls.fields[field].type) is bool:
                    value = "true"
                elif words:
                    value = words.pop(0)
                else:
                    raise FlagError(f"flag needs an argument: --{name}")
            given.setdefault(field, []).append(value)
        return given

    @classmethod
    def from_texts(cls, given: Mapping[str, list[str]]) -> Self:
        """Builds the flags from the result of `read`. Raises FlagError."""
        return cls._build(
            {
                field: _value(cls.fields[field].type, f"--{field.replace('_', '-')}", texts)
                for field, texts in given.items()
            }
        )

    @classmethod
    def help(cls) -> str:
        lines = [(cls.__doc__ or "").strip(), "", "Flags:"]
        for name, description, default in cls.describe():
            note = "(required)" if default is None else f"(default {default!r})"
            lines.append(f"  {name}\n        {description} {note}")
        return "\n".join(lines)

    @classmethod
    def describe(cls) -> Iterator[tuple[str, str, str | None]]:
        """Yields each flag with its description and its default as text. The default of a required flag is None."""
        for name, field in cls.fields.items():
            default = None if field.metadata["default"] is REQUIRED else _text(field.metadata["default"])
            if default and cls._is_duration(name):
                default = _format_duration(float(default))
            yield f"--{name.replace('_', '-')}", field.metadata["description"], default

    @classmethod
    def _split(cls, word: str) -> tuple[str, str, str]:
        """Splits `--name=value` into its name, `=` and value."""
        if word.startswith("--") or (cls.accepts_one_dash and word.startswith("-")):
            name, equals, value = word.removeprefix("-").removeprefix("-").partition("=")
            return name, equals, value
        letter, rest = word[1:2], word[2:]
        if word.startswith("-") and letter in cls.fields:
            return letter, "=" if rest else "", rest.removeprefix("=")
        raise FlagError(f"unexpected argument {word!r}: flags start with --")

    @classmethod
    def _field(cls, flag: str) -> str:
        field = flag.replace("-", "_")
        if field not in cls.fields or "_" in flag:
            raise FlagError(f"unknown flag: --{flag}")
        return field

    @classmethod
    def _build(cls, values: Mapping[str, Any]) -> Self:
        try:
            return cls(**values)
        except ValidationError as error:
            first = error.errors()[0]
            message = first["msg"].removeprefix("Value error, ")
            flag = "--" + str(first["loc"][0]).replace("_", "-")
            if first["type"] == "missing":
                raise FlagError(f"{flag} is required") from error
            raise FlagError(f"invalid value for {flag}: {message} (given: {first['input']!r})") from error
        except ValueError as error:
            raise FlagError(str(error)) from error


def _kind(annotation: Any) -> Any:
    """Returns the type that decides how the text is parsed: bool, list, dict, or another type that pydantic parses. For
    an optional type, returns the type of its value.
    """
    annotation = strip_optional(annotation)
    return typing.get_origin(annotation) or annotation


def _value(annotation: Any, flag: str, texts: list[str]) -> Any:
    kind = _kind(annotation)
    if kind in (list, tuple):
        return [part for text in texts for part in text.split(",") if part]
    if kind is dict:
        pairs = [part.partition("=") for text in texts for part in text.split(",") if part]
        for key, equals, _ in pairs:
            if not equals:
                raise FlagError(f"invalid value for {flag}: {key!r} is not of the form key=value")
        return {key: value for key, _, value in pairs}
    if kind is bool:
        if texts[-1].lower() not in ("true", "false", "1", "0", "t", "f"):
            raise FlagError(f"invalid value for {flag}: {texts[-1]!r} is neither true nor false")
        return texts[-1].lower() in ("true", "1", "t")
    return texts[-1]


def _format_duration(seconds: float) -> str:
    """Go's duration format has no exponents."""
    return f"{seconds:f}".rstrip("0").rstrip(".") + "s"


def _text(value: Any) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, list | tuple):
        return ",".join(str(v) for v in value)
    if isinstance(value, dict):
        return ",".join(f"{k}={v}" for k, v in value.items())
    return str(value)
