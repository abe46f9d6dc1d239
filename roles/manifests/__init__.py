"""Role for the user's own manifests, kustomizations and Helm charts in the setting `manifests`.

The control host applies them, because it has the files and the credentials for charts. `steps` describes how. What has
left the setting is deleted only with the data `prune`, and otherwise reported.
"""

import shlex
from collections.abc import Generator, Sequence
from typing import Any

from pyinfra import logger
from pyinfra.api import DeployError, FunctionCommand, operation
from pyinfra.context import host, state

from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.cluster.sections.manifests import Source
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.provisioning.notices import notify, report_removal
from k8sfromscratch.roles.addons import CLUSTER, SCRIPT
from k8sfromscratch.roles.addons.apply import ApiFailure
from k8sfromscratch.roles.lib.cluster import masters, node_of
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.facts import CommandSucceeds
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.settings import read_setting
from k8sfromscratch.roles.manifests.connection import NoCluster, connect
from k8sfromscratch.roles.manifests.steps import GONE, RECORD, Change, Manifests, list_contents

_FAILURES = (LabError, ApiFailure, OSError)
_FIND_RECORD = (
    f"import runpy; apply = runpy.run_path('{SCRIPT}'); api = apply['Api'](apply['KUBECONFIG']);"
    f" assert api.request('GET', '/api/v1/namespaces/{RECORD.namespace}/configmaps/{RECORD.name}')"
)


@role("Manifests", data_defaults=select_defaults("manifests", "admin_kubeconfig") | {"prune": False})
def manifests() -> None:
    """Applies the user's manifests and charts. Call it on masters, after `addons` and `node`."""
    if node_of(host) != masters()[0]:
        return
    sources = read_setting("manifests")
    try:  # an invalid file or a missing program ends the deployment before it changes a machine
        list_contents(None, sources)
        for program in ("kubectl", "helm") if any(source.chart for source in sources) else ():
            kubectl.ensure(program)
    except LabError as error:
        raise DeployError(f"manifests: {error}") from error
    synchronized(name="The user's objects", sources=sources, prune=getattr(host.data, "prune", None) is True)


@operation()
def synchronized(sources: Sequence[Source], prune: bool) -> Generator[Any, None, None]:
    # A cluster without manifests needs no connection from this host to the API.
    if not sources and not host.get_fact(CommandSucceeds, check=shlex.join((PYTHON, "-c", _FIND_RECORD))):
        return
    try:
        changes = _plan(sources, prune)
    except _FAILURES as error:
        if not state.is_executing:
            raise DeployError(f"manifests: {error}") from error
        yield f"printf '%s\\n' {shlex.quote(f'manifests: {error}')} >&2; exit 1"
        return
    for change in changes:
        announce(change.action, str(change.subject), change.reason, machine=CLUSTER)
    if changes:
        yield FunctionCommand(_apply, (sources, prune, changes), {})


def _plan(sources: Sequence[Source], prune: bool) -> list[Change]:
    """Returns the changes of this run, and reports the deletions that need `prune`."""
    try:
        with connect() as kubeconfig:
            cluster = Manifests(kubeconfig, sources)
            changes = cluster.plan()
            kept = [change for change in changes if change.action == "delete" and not prune]
            if state.is_executing and changes == kept:
                cluster.wait()  # the last deployment may have ended here
    except NoCluster as error:
        if state.is_executing:
            raise
        action, reason = ("apply", str(error)) if error.is_installed else ("create", "")
        return [Change(action, each, reason) for each in list_contents(None, sources)]
    for change in kept:
        report_removal(str(change.subject))
    return [change for change in changes if change not in kept]


def _apply(state: Any, host: Any, sources: Sequence[Source], prune: bool, changes: Sequence[Change]) -> bool:
    """pyinfra calls this function and requires the arguments `state` and `host`."""
    try:
        with connect() as kubeconfig:
            Manifests(kubeconfig, sources).apply(prune=prune)
    except _FAILURES as error:
        logger.error(f"manifests: {error}")
        return False
    for change in changes:
        if change.action == "forget" and change.reason != GONE:
            notify(f"{change.subject} has left the file and stays in the cluster: {change.reason}")
    return True
