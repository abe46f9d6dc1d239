"""Hooks: the user's pyinfra deploy files that run before or after a role."""

from pathlib import Path
from typing import Literal, Self

from pydantic import Field, field_validator, model_validator

from k8sfromscratch.provisioning.model.sections.section import LocalPath, Section

RoleName = Literal[
    "base",
    "pki",
    "etcd",
    "control_plane",
    "addons",
    "registry",
    "runtime",
    "node",
    "log_collector",
    "manifests",
    "checks",
]


class Hook(Section):
    """A deploy file. It runs on each machine that has the role."""

    before: RoleName | None = Field(None, description="the role before which the file runs")
    after: RoleName | None = Field(None, description="the role after which the file runs")
    deploy: LocalPath = Field(description="Python file with pyinfra's operations")

    @field_validator("deploy")
    @classmethod
    def _check_syntax(cls, path: str) -> str:
        try:
            compile(Path(path).read_bytes(), path, "exec")
        except (OSError, SyntaxError, ValueError) as error:
            raise ValueError(f"{path} is not a Python file in UTF-8 that pyinfra can run: {error}") from error
        return path

    @model_validator(mode="after")
    def _check_place(self) -> Self:
        if (self.before is None) == (self.after is None):
            raise ValueError("a hook needs either `before` or `after`")
        return self
