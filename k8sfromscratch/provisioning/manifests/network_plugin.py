"""Finds the published network plugin among the entries of `manifests`."""

import re
from pathlib import PurePosixPath

from k8sfromscratch.provisioning.cluster.deployment import Deployment, once
from k8sfromscratch.provisioning.manifests import steps
from k8sfromscratch.provisioning.manifests.synchronize import converting_errors, list_sources
from k8sfromscratch.provisioning.model.sections.manifests import Source
from k8sfromscratch.provisioning.network_plugins import Plugin, find_plugin

_VERSION = re.compile(r"-v?\d.*|[:@].*")
"""What follows a chart's name in an archive's name or a URL."""


@once
@converting_errors()
def find_entry(deployment: Deployment) -> tuple[Source, Plugin] | None:
    """Returns None with our own network, and if no entry has a plugin that we know. Raises StepFailed."""
    if deployment.settings.cni == "flannel":
        return None
    for entry, source in zip(deployment.settings.manifests, list_sources(deployment), strict=True):
        if entry.chart:
            names = [_VERSION.sub("", PurePosixPath(entry.chart).name)]
        else:
            references = steps.list_contents(None, [source])
            names = [reference.name for reference in references if reference.kind in ("DaemonSet", "Deployment")]
        if plugin := find_plugin(names):
            return entry, plugin
    return None
