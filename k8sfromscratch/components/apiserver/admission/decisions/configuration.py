"""The AdmissionConfiguration file (apiserver.config.k8s.io/v1), which contains the settings of admission plugins.

plugins:
- name: EventRateLimit
  path: eventconfig.yaml          # relative to this file; or `configuration:` with the content
"""

from typing import Any, Literal

from pydantic import Field, model_validator

from k8sfromscratch.core.configuration_model import ConfigurationModel

CONFIGURABLE = ("EventRateLimit",)
"""The plugins that have settings in this file."""


class PluginConfiguration(ConfigurationModel):
    name: str
    path: str = ""
    configuration: dict[str, Any] | None = None

    @model_validator(mode="after")
    def _check(self) -> "PluginConfiguration":
        if self.name not in CONFIGURABLE:
            raise ValueError(
                f'a configuration of "{self.name}" is not supported: only {", ".join(CONFIGURABLE)} has one'
            )
        if bool(self.path) == (self.configuration is not None):
            raise ValueError("either path or configuration is required")
        return self


class AdmissionConfiguration(ConfigurationModel):
    api_version: Literal["apiserver.config.k8s.io/v1"] = Field(alias="apiVersion")
    kind: Literal["AdmissionConfiguration"]
    plugins: list[PluginConfiguration] = []
