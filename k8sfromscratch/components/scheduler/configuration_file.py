"""Reads a KubeSchedulerConfiguration file, and combines it with the flags of the command line."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from k8sfromscratch.component_base.configuration_file import decode_yaml, read_content
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.components.scheduler.config import SchedulerFlags
from k8sfromscratch.components.scheduler.decisions.configuration import KubeSchedulerConfiguration
from k8sfromscratch.components.scheduler.loop import SchedulerOptions
from k8sfromscratch.core.configuration import ConfigurationError


def read_file(path: Path) -> KubeSchedulerConfiguration:
    """Raises StartError if the file cannot be used."""
    try:
        return KubeSchedulerConfiguration.parse(decode_yaml(read_content(path)))
    except ConfigurationError as error:
        raise StartError(f"scheduler configuration {path}: {error}") from error


def build_options(found: KubeSchedulerConfiguration) -> SchedulerOptions:
    backoff_s = float(found.pod_initial_backoff_seconds), float(found.pod_max_backoff_seconds)
    return SchedulerOptions(found.build_profiles(), *backoff_s)


def apply_file(flags: SchedulerFlags) -> tuple[SchedulerFlags, SchedulerOptions]:
    """Returns the flags with the values of the file for all flags that are not set, and the scheduler's options.

    Raises StartError.
    """
    if "scheduler_name" in flags.given:
        raise StartError("--scheduler-name and --config exclude each other: the file's profiles have names")
    found = read_file(Path(flags.config))
    election = found.leader_election
    of_file: dict[str, Any] = {
        "kubeconfig": found.client_connection.kubeconfig or None,
        "profiling": found.enable_profiling,
        "leader_elect": election.leader_elect,
        "leader_elect_lease_duration": election.lease_duration,
        "leader_elect_renew_deadline": election.renew_deadline,
        "leader_elect_retry_period": election.retry_period,
        "leader_elect_resource_name": election.resource_name,
        "leader_elect_resource_namespace": election.resource_namespace,
    }
    update = {name: value for name, value in of_file.items() if value is not None and name not in flags.given}
    return replace(flags, **update), build_options(found)
