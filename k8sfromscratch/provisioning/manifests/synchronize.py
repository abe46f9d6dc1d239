"""Brings the cluster to the setting `manifests`: the user's own manifests, kustomizations and Helm charts.

The control host applies them, because it has the files and the credentials for charts. What has left the setting is
deleted only with the host data `prune`, and otherwise reported. So is an object that only a new one can replace.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, Procedure
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.manifests import downloads, steps
from k8sfromscratch.provisioning.manifests.connection import NoCluster, connect
from k8sfromscratch.provisioning.model.sections.manifests import Source
from k8sfromscratch.provisioning.plan import CLUSTER, Change, hide_secrets


@contextmanager
def converting_errors() -> Iterator[None]:
    """Turns the errors of files, programs and the API into StepFailed."""
    try:
        yield
    except (ProvisioningError, ApiFailure, OSError) as error:
        raise StepFailed(f"manifests: {error}") from error


def list_sources(deployment: Deployment) -> list[Source]:
    """Returns the entries. A bundle replaces their downloads."""

    def locate(source: Source) -> Source:
        if (bundled := deployment.leading_master.bundled) and (name := downloads.name_download(source)):
            if file := next((download for download in bundled.downloads if download.name == name), None):
                return downloads.use_download(source, file)
            deployment.report.notify(
                f"The bundle lacks this version of {hide_secrets(source.location)}, so this host downloads it."
                " To avoid that, write the bundle again with this cluster file."
            )
        return source

    return deployment.remember(list_sources, lambda: list(map(locate, deployment.settings.manifests)))


@converting_errors()
def _check(master: Machine) -> None:
    """An invalid file or a missing program ends the deployment before it changes a machine."""
    if master is master.deployment.leading_master:
        steps.list_contents(None, list_sources(master.deployment))
        if any(source.chart for source in master.settings.manifests):
            kubectl.find("kubectl")
            kubectl.find("helm")


def _has_record(master: Master) -> bool:
    api = master.installation.api
    if api is not None and not master.deployment.has_changed:
        return api.has_manifests
    try:
        return master.remote.has_object(f"/api/v1/namespaces/{steps.RECORD.namespace}/configmaps/{steps.RECORD.name}")
    except StepFailed:
        return False  # the earlier steps of a real run have waited for the apiserver


@converting_errors()
def _plan(master: Machine) -> list[Change]:
    """Also reports the deletions that need `prune`. A cluster without manifests needs no connection from this host."""
    deployment = master.deployment
    if master is not deployment.leading_master or not (
        master.settings.manifests or _has_record(deployment.leading_master)
    ):
        return []
    sources = list_sources(deployment)
    try:
        with connect(master) as kubeconfig:
            cluster = steps.Manifests(kubeconfig, sources)
            changes = cluster.plan(replaces=master.data.prune or not deployment.is_executing)
            kept = [change for change in changes if change.needs_prune and not master.data.prune]
            if deployment.is_executing and changes == kept and not any(change.reason for change in kept):
                cluster.wait()  # the last deployment may have ended here
    except NoCluster as error:
        if deployment.is_executing:
            raise
        action, reason = ("apply", str(error)) if error.is_installed else ("create", "")
        return [Change(CLUSTER, action, str(reference), reason) for reference in steps.list_contents(None, sources)]
    for change in kept:
        _report_kept(deployment, change)
    return [
        Change(CLUSTER, change.action, str(change.subject), change.reason) for change in changes if change not in kept
    ]


def _report_kept(deployment: Deployment, change: steps.Change) -> None:
    """Reports a deletion that needs `prune`. One with a reason must precede an entry."""
    if change.action == "replace":
        deployment.report.report_removal(f"the earlier {change.subject} (to create it again: {change.reason})")
    else:
        deployment.report.report_removal(str(change.subject))
    notice = f"Entries of `manifests` are applied only after the removal of {change.subject}: {change.reason}"
    if change.reason and notice not in deployment.report.notes:
        deployment.report.notify(notice)


@converting_errors()
def _run(deployment: Deployment) -> None:
    with connect(deployment.leading_master) as kubeconfig:
        cluster = steps.Manifests(kubeconfig, list_sources(deployment))
        try:
            left = cluster.apply(prune=deployment.data.prune)
        except (ProvisioningError, ApiFailure, OSError):
            if cluster.deleted:
                deployment.report.notify(f"Deleted before the failure: {', '.join(map(str, cluster.deleted))}")
            raise
        finally:
            for reference in cluster.deleted:  # the plan has only the release of a chart's objects
                deployment.leading_master.announce("delete", str(reference), place=CLUSTER)
    for change in left:
        if change.needs_prune and not deployment.data.prune:
            _report_kept(deployment, change)
        if change.action == "forget" and change.reason != steps.GONE:
            deployment.report.notify(f"{change.subject} has left the file and stays in the cluster: {change.reason}")


apply_manifests = Procedure("Manifests | The user's objects", _run, _plan, _check, needs_changes=True, hook="manifests")
"""It belongs to the masters, and follows the add-ons and the nodes."""
