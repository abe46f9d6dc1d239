"""The fence of an own machine: the commands with which `kfs cluster watch` cuts its power and starts it again."""

import re
from typing import Annotated

from pydantic import AfterValidator, BeforeValidator, Field

from k8sfromscratch.provisioning.model.sections.credentials import SECRET
from k8sfromscratch.provisioning.model.sections.section import Section


def _check_options(options: dict[str, str]) -> dict[str, str]:
    """The masters and the backups have a copy of the cluster file, so it must not have the password of a machine."""
    for key, value in options.items():
        if not re.fullmatch(r"\w[-\w]*", key, re.ASCII) or not value.isprintable():
            raise ValueError("an option is one word, and its value is one line")
        if key in ("action", "option"):
            raise ValueError(f"remove `{key}`, because kfs sets the action")
        if key in ("password", "passwd"):
            raise ValueError(f"replace `{key}` with `password_script`, a program that prints the password")
    return options


Word = Annotated[
    str,
    BeforeValidator(lambda value: str(value) if type(value) is int else value, json_schema_input_type=str | int),
    Field(pattern=r"^[^\x00]*$"),
]
Command = Annotated[list[Word], Field(min_length=1)]


class Fence(Section):
    """All programs run on the host of `kfs cluster watch`, in the directory of the cluster file, and without a shell."""

    agent: str = Field(min_length=1, description="a fence agent such as `fence_ipmilan`, or the path of your own")
    options: Annotated[dict[str, Word], AfterValidator(_check_options), SECRET] = Field(
        {}, description="the lines of the agent's standard input, such as `ip` and `plug`"
    )
    after_off: list[Command] = Field([], description="more commands that must succeed before the pods move")
    before_on: list[Command] = Field([], description="commands that undo them before the machine starts")
