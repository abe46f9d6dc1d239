"""Command line flags of the log collector."""

from typing import Literal

from k8sfromscratch.component_base.flags import Flags, flag


class LogCollectorFlags(Flags):
    """log-collector sends the logs of this machine to Loki or to an OpenTelemetry collector."""

    endpoint: str = flag(
        pattern=r"^https?://[^/]+/.+$",
        description="URL that receives the logs, such as http://loki:3100/loki/api/v1/push or http://otel:4318/v1/logs",
    )
    credentials_file: str = flag("", description="file with USER:PASSWORD for --endpoint, escaped as in a URL")
    format: Literal["auto", "loki", "otlp"] = flag(
        "auto", description="auto: otlp if the path of --endpoint ends with /v1/logs, otherwise loki"
    )
    kubeconfig: str = flag("", description="kubeconfig of a user that may read the pods of this node, for their labels")
    node_name: str = flag(description="name of this machine's Node")
    pod_logs_directory: str = flag("/var/log/pods", description="directory with the logs of containers")
    pods_directory: str = flag("/var/lib/kubelet/pods", description="directory with the volumes of pods")
    journal: bool = flag(True, description="send the journal of this machine")
    state_file: str = flag("/var/lib/log-collector/positions.json", description="file with the positions in all logs")
    metrics_bind_address: str = flag("127.0.0.1:10245", description="address of /healthz and /metrics")

    @property
    def is_otlp(self) -> bool:
        return self.format == "otlp" or (self.format == "auto" and self.endpoint.rstrip("/").endswith("/v1/logs"))
