"""What all sections of the cluster file share: strict fields, values from variables, and paths."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from types import UnionType
from typing import Annotated, Any, Union, get_args, get_origin

import yaml
from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    IPvAnyAddress,
    ValidationInfo,
    field_validator,
    model_validator,
)

from k8sfromscratch.provisioning.model import yaml_12
from k8sfromscratch.provisioning.model.sections.credentials import hide_password
from k8sfromscratch.provisioning.paths import resolve_path

STORED = {"is_stored": True}
"""pydantic's context for settings that a deployment has stored. They must stay valid if a later release refuses more."""
_ADDRESS_TYPES = {IPv4Address, IPv6Address, IPv4Network, IPv6Network, IPvAnyAddress}


def is_stored(info: ValidationInfo) -> bool:
    return bool(info.context == STORED)


class Section(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True, allow_inf_nan=False)

    @field_validator("*", mode="before")
    @classmethod
    def _refuse_guesses(cls, value: Any, info: ValidationInfo) -> Any:
        """pydantic would read `true` as the number 1, and 10 as the address 0.0.0.10."""
        if is_stored(info):
            return value
        types = _list_types(cls.model_fields[str(info.field_name)].annotation)
        for item in value if isinstance(value, list) else [value]:
            if types & _ADDRESS_TYPES and isinstance(item, int):
                raise ValueError("an address is needed, and no number")
            if types & {int, float} and isinstance(item, bool):
                raise ValueError("a number is needed")
            if types & {int, float} and isinstance(item, str) and yaml_12.LEADING_ZERO.fullmatch(item.strip()):
                raise ValueError("a leading zero can mean an octal number: remove it")
        return value

    @model_validator(mode="before")
    @classmethod
    def _fill_empty(cls, values: Any) -> Any:
        """A list or a section has no value in YAML if all of its lines are comments."""
        if not isinstance(values, dict):
            return values
        empty = [name for name in cls.model_fields if name in values and values[name] is None]
        return values | {name: _build_empty(cls.model_fields[name].annotation) for name in empty}


def _list_types(annotation: Any) -> set[Any]:
    """Returns the types of a field's value or of its items."""
    origin = get_origin(annotation)
    if origin is Annotated:
        return _list_types(get_args(annotation)[0])
    if origin in (Union, UnionType, list):
        return set().union(*map(_list_types, get_args(annotation)))
    return {origin or annotation}


def _build_empty(annotation: Any) -> Any:
    """Returns None if the type is no collection."""
    kind = get_origin(annotation) or annotation
    if kind is list:
        return []
    return {} if isinstance(kind, type) and issubclass(kind, dict | Section) else None


def parse_yaml(value: Any, at: yaml_12.Location = ()) -> Any:
    if not isinstance(value, str):
        return value
    try:
        return yaml_12.load(value, at)
    except yaml.YAMLError as error:
        raise ValueError(yaml_12.explain(error, value)[1]) from error


def _split(value: Any) -> Any:
    if isinstance(value, str) and value.lstrip().startswith("["):
        return parse_yaml(value)
    return [word.strip() for word in value.split(",") if word.strip()] if isinstance(value, str) else value


FROM_YAML = BeforeValidator(lambda value: parse_yaml(value))
"""Lets a list or a mapping also be YAML text, because variables and pyinfra's `--data` contain only text."""
FROM_COMMAS = BeforeValidator(_split)
"""Lets a list of words also be a text with commas."""


def from_path(section: type[Section]) -> BeforeValidator:
    """Lets a text stand for a section that has only the field `path`."""
    return BeforeValidator(
        lambda value: {"path": value} if isinstance(value, str) else value, json_schema_input_type=str | section
    )


def check_path(text: str) -> str:
    """Returns the absolute path of a file or directory of the control host. Raises ValueError if it does not exist."""
    path = resolve_path(text)
    if not text or not path.exists():
        raise ValueError(f"{hide_password(str(path)) if text else 'the empty path'} does not exist")
    return str(path)


def locate_path(text: str, info: ValidationInfo) -> str:
    """Returns the absolute path of a file or directory of the control host that need not exist. Raises ValueError."""
    return text and str(resolve_path(text, allows_variables=is_stored(info)))


def _check_absolute_path(text: str, info: ValidationInfo) -> str:
    locate_path(text, info)
    return text


NO_VARIABLE = AfterValidator(_check_absolute_path)
"""For a path that must be absolute."""
OptionalPath = Annotated[str, AfterValidator(locate_path)]
LocalPath = Annotated[str, AfterValidator(check_path)]
