"""The entries of the setting `manifests`: the user's own objects, kustomizations and Helm charts."""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any, Self

from pydantic import AfterValidator, BeforeValidator, Field, JsonValue, field_validator, model_validator

from k8sfromscratch.provisioning.model.sections.credentials import SECRET, URL, Url
from k8sfromscratch.provisioning.model.sections.section import LocalPath, Section, check_path, from_path, parse_yaml

KUSTOMIZATION_FILES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_NAME = r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?)?$"
_CHART_FIELDS = ("release", "repository", "version", "values", "values_files")


class Source(Section):
    """One of `path`, `kustomization` and `chart`."""

    path: Url = Field("", description="file, directory or URL with manifests")
    kustomization: Url = Field("", description="directory or URL of a kustomization")
    chart: Url = Field("", description="directory, archive or URL of a Helm chart, or its name in `repository`")
    namespace: str = Field(
        "default",
        pattern=_NAME,
        min_length=1,
        max_length=63,
        description="namespace of the release, or of objects that name none; it is created if it is missing",
    )
    wait: bool | None = Field(
        None,
        description=(
            "true waits for the workloads and claims before the next entry, and false never; by default, the deployment"
            " waits for the changed ones after the last entry"
        ),
    )
    timeout_s: int = Field(300, ge=1, description="time limit for each wait of this entry")
    release: str = Field("", pattern=_NAME, max_length=53, description="name of the chart's release")
    repository: Annotated[str, Field(pattern=r"^(https?://\S+)?$"), URL] = Field(
        "", description="URL of the chart's repository"
    )
    version: str = Field("", description="version of a chart in a repository or a registry")
    values: Annotated[dict[str, JsonValue], SECRET] = Field(
        {}, description="values of the chart, which override those of the files"
    )
    values_files: list[LocalPath] = Field([], description="files with values of the chart")

    @model_validator(mode="before")
    @classmethod
    def _resolve_chart(cls, fields: Any) -> Any:
        chart = fields.get("chart") if isinstance(fields, dict) else None
        if chart and isinstance(chart, str) and not fields.get("repository") and not is_url(chart):
            try:
                return fields | {"chart": check_path(chart)}
            except ValueError as error:
                raise ValueError(f"the chart {error}; a chart of a repository needs `repository`") from error
        return fields

    @field_validator("path", "kustomization")
    @classmethod
    def _resolve(cls, text: str) -> str:
        return check_path(text) if text and not is_url(text) else text

    @model_validator(mode="after")
    def _check_kind(self) -> Self:
        if sum(map(bool, (self.path, self.kustomization, self.chart))) != 1:
            raise ValueError("an entry needs exactly one of `path`, `kustomization` and `chart`")
        if not self.chart and (given := [name for name in _CHART_FIELDS if getattr(self, name)]):
            raise ValueError(f"only a chart has `{given[0]}`")
        if self.chart and not self.release:
            raise ValueError("a chart needs `release`, the name of its release")
        if (self.repository or self.chart.startswith("oci://")) and not self.version:
            raise ValueError("a chart of a repository needs `version`, so that each deployment installs the same one")
        if self.path and (Path(self.path) / "Chart.yaml").exists():
            raise ValueError(f"{self.path} is a Helm chart: name it in `chart`")
        return self

    @property
    def location(self) -> str:
        return self.path or self.kustomization or self.chart

    @property
    def is_kustomization(self) -> bool:
        return bool(self.kustomization) or any((Path(self.location) / name).exists() for name in KUSTOMIZATION_FILES)


def is_url(text: str) -> bool:
    return "://" in text


def _check_releases(sources: Sequence[Source]) -> Sequence[Source]:
    releases = [f"{source.namespace}/{source.release}" for source in sources if source.chart]
    if twice := sorted({release for release in releases if releases.count(release) > 1}):
        raise ValueError(f"the release {twice[0]} is listed twice")
    return sources


Sources = Annotated[
    list[Annotated[Source, from_path(Source)]],
    BeforeValidator(lambda value: parse_yaml(value, ("manifests",))),
    AfterValidator(_check_releases),
]
