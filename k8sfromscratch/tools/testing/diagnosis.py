"""Saves what explains a failed test, beside the JUnit report.

    kfs-failures/TEST/check.txt                         the output of `kfs cluster check`
                      support.tar.gz                    the archive of `kfs cluster support`, with the machines' logs
                      NAMESPACE/objects.txt             conditions and events
                      NAMESPACE/POD.CONTAINER.log       also POD.CONTAINER.previous.log after a restart
                      problems.txt                      the parts that could not be read

CI systems publish such files, so the values of all Secrets are removed. If they cannot be read, no pod's log is saved.
"""

import asyncio
import base64
import os
import re
import tempfile
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path

import pytest

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import PODS, SECRETS
from k8sfromscratch.client import TransportError
from k8sfromscratch.common.spellings import list_spellings
from k8sfromscratch.embedded.python_api import ClusterEnded
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.support.decisions.redaction import redact
from k8sfromscratch.tools.testing.cluster import ProvisionedCluster
from k8sfromscratch.tools.testing.remote import RemoteCluster

FOLDER = "kfs-failures"
FAILURES_MAX = 5
"""A diagnosis can take minutes, and a broken cluster fails all tests for the same reason."""
NAME_MAX_CHARS = 120
LOG_LINES = 2000
READ_S = 20
"""The limit for each request. That for a log of a silent machine gets no answer."""
READS_MAX = 8
COMMAND_S = 300

_failures = pytest.StashKey[int]()


def report_failure(cluster: ProvisionedCluster, item: pytest.Item, report: pytest.TestReport) -> None:
    """Names the folder in the terminal's report, and in the property `kfs_diagnosis` of the JUnit report."""
    item.config.stash[_failures] = failures = item.config.stash.get(_failures, 0) + 1
    title = f"Cluster {cluster.name}"
    if failures > FAILURES_MAX:
        report.sections.append((title, f"Only the first {FAILURES_MAX} failures have a diagnosis."))
        return
    # Other namespaces of own machines have the data of real users.
    namespace = getattr(item, "funcargs", {}).get("kfs_namespace")
    namespaces = None if cluster.machines else [namespace] if namespace else []
    try:
        folder = create_folder(item.config, item.nodeid)
        check = save(cluster, folder, namespaces)
    except OSError as error:
        report.sections.append((title, f"The diagnosis cannot be saved: {error}"))
        return
    item.user_properties.append(("kfs_diagnosis", str(folder)))
    report.sections.append((title, f"{check}\nThe diagnosis and the logs are in {folder}"))


def create_folder(config: pytest.Config, test: str) -> Path:
    """Returns a new folder. Without a JUnit report, it is a temporary one."""
    if junit := config.getoption("xmlpath", None):
        parent = (config.invocation_params.dir / Path(os.path.expandvars(junit)).expanduser()).parent / FOLDER
    else:
        parent = Path(tempfile.mkdtemp(prefix=f"{FOLDER}-"))
    parent.mkdir(parents=True, exist_ok=True)
    name = re.sub(r"[^\w.-]+", "-", test, flags=re.ASCII).strip("-.")[-NAME_MAX_CHARS:]
    for number in count(1):
        folder = parent / (name if number == 1 else f"{name}-{number}")
        with suppress(FileExistsError):  # of an earlier run or phase
            folder.mkdir()
            break
    return folder


def save(cluster: ProvisionedCluster, folder: Path, namespaces: Collection[str] | None) -> str:
    """Returns the output of the check. None selects all namespaces outside of the support archive. Raises OSError."""
    files = _Files(cluster.timeout_factor)
    try:
        cluster.call_remote(lambda remote: files.read_cluster(remote, namespaces))
    except ClusterEnded as error:
        files.problems.append(f"The pods were not read: {error}")
    limit_s = COMMAND_S * cluster.timeout_factor
    try:
        _, files.texts["check.txt"] = cluster.commands.attempt("cluster check", timeout_s=limit_s)
    except ProvisioningError as error:
        files.problems.append(str(error))
    try:
        cluster.commands.run("cluster support", str(folder / "support.tar.gz"), timeout_s=limit_s)
    except ProvisioningError as error:
        files.problems.append(str(error))
    if files.problems:
        files.texts["problems.txt"] = "\n".join(files.problems) + "\n"
    cleaned = {name: redact(text, files.spellings) for name, text in files.texts.items()}
    for name, text in cleaned.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")
    return cleaned.get("check.txt", "")


class _Files:
    """The texts by their paths, with their secrets."""

    def __init__(self, timeout_factor: float) -> None:
        self.texts: dict[str, str] = {}
        self.problems: list[str] = []
        self.spellings: list[str] = []
        self._limit_s = READ_S * timeout_factor
        self._turns = asyncio.Semaphore(READS_MAX)

    async def read_cluster(self, remote: RemoteCluster, namespaces: Collection[str] | None) -> None:
        try:
            async with asyncio.timeout(self._limit_s):
                secrets = (await remote.client.list(SECRETS))["items"]
                values = (value for secret in secrets for value in (secret.get("data") or {}).values())
                self.spellings = list_spellings(base64.b64decode(value or "") for value in values)
                pods = (await remote.client.list(PODS))["items"]
        except (ApiError, TransportError, TimeoutError) as error:
            self.problems.append(f"The pods were not read: {str(error) or 'the apiserver does not respond'}")
            return
        if namespaces is None:
            namespaces = {pod["metadata"]["namespace"] for pod in pods} - {"kube-system"}
        reads = {f"{namespace}/objects.txt": partial(remote.describe, namespace) for namespace in namespaces}
        for pod in pods:
            if pod["metadata"]["namespace"] in namespaces:
                for container, is_previous in _list_logs(pod):
                    name = "{namespace}/{name}".format(**pod["metadata"])
                    suffix = "previous.log" if is_previous else "log"
                    reads[f"{name}.{container}.{suffix}"] = partial(_read_log, remote, pod, container, is_previous)
        await asyncio.gather(*(self._read(name, read) for name, read in reads.items()))

    async def _read(self, name: str, read: Callable[[], Awaitable[str]]) -> None:
        try:
            async with self._turns, asyncio.timeout(self._limit_s):
                self.texts[name] = await read()
        except (ApiError, TransportError, TimeoutError) as error:
            self.problems.append(f"{name} was not read: {str(error) or 'no response'}")


def _list_logs(pod: Object) -> Iterator[tuple[str, bool]]:
    """Yields the names of containers that have run, and whether the log is that of the previous run."""
    status = status_of(pod)
    for container in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        if "waiting" not in (container.get("state") or {}):
            yield container["name"], False
        if container.get("lastState"):
            yield container["name"], True


async def _read_log(remote: RemoteCluster, pod: Object, container: str, is_previous: bool) -> str:
    path = PODS.path(pod["metadata"]["namespace"], pod["metadata"]["name"], "log")
    options = {"container": container, "previous": str(is_previous).lower(), "tailLines": str(LOG_LINES)}
    reply = await remote.client.raw("GET", path, query=[*options.items(), ("timestamps", "true")])
    if reply.status != 200:
        raise TransportError(reply.body.decode(errors="replace"))
    return reply.body.decode(errors="replace")
