"""The TracingConfiguration file of --tracing-config-file."""

from typing import Literal

from pydantic import Field

from k8sfromscratch.core.configuration_model import ConfigurationModel


class TracingConfiguration(ConfigurationModel):
    api_version: Literal[
        "apiserver.config.k8s.io/v1", "apiserver.config.k8s.io/v1beta1", "apiserver.config.k8s.io/v1alpha1"
    ] = Field(alias="apiVersion")
    kind: Literal["TracingConfiguration"]
    endpoint: str = Field("localhost:4318", pattern=r"^(https?://)?[^/\s]+(/\S*)?$")
    """Host and port of the collector, which receives OTLP by HTTP. Upstream's components use gRPC and port 4317."""
    sampling_rate_per_million: int = Field(0, ge=0, le=1_000_000, alias="samplingRatePerMillion")
    """How many requests of a million are recorded, in addition to those whose client records them."""

    @property
    def url(self) -> str:
        return build_url(self.endpoint)


def build_url(endpoint: str) -> str:
    """Returns the URL for spans: that of the collector with the path /v1/traces, or the complete URL in `endpoint`."""
    address = endpoint if "://" in endpoint else f"http://{endpoint}"
    return address if "/" in address.partition("://")[2] else f"{address}/v1/traces"
