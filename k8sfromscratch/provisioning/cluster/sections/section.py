"""What all sections of the cluster file share: strict fields, values from variables, and paths."""

from typing import Annotated, Any

import yaml
from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning.paths import resolve_path


class Section(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True, allow_inf_nan=False)


def parse_yaml(value: Any) -> Any:
    if not isinstance(value, str):
        return value
    try:
        return yaml_limits.load(value)
    except yaml.YAMLError as error:
        raise ValueError(f"the text is not YAML: {' '.join(str(error).split())}") from error


def _split(value: Any) -> Any:
    if isinstance(value, str) and value.lstrip().startswith("["):
        return parse_yaml(value)
    return [word.strip() for word in value.split(",") if word.strip()] if isinstance(value, str) else value


FROM_YAML = BeforeValidator(parse_yaml)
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
        raise ValueError(f"{path if text else 'the empty path'} does not exist")
    return str(path)


LocalPath = Annotated[str, AfterValidator(check_path)]
