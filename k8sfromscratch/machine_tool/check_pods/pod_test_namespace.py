"""Creates and deletes the namespace of `pod_test`, so that the test leaves nothing behind.

the test ends, or its connection breaks     it deletes the namespace itself
a signal kills it                           a waiting shell notices the end of its input, and calls `remove`
the master loses its power                  a later test deletes the namespace
"""

import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import is_deleting, spec_of
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.machine_tool.api import Api, Object, connect
from k8sfromscratch.machine_tool.check_pods.pod_test_objects import LABEL, NAME
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.waiting import TIMEOUT_FACTOR, repeat

NAMESPACES = "/api/v1/namespaces"
VOLUMES = "/api/v1/persistentvolumes"
DELETE_S = 30 * TIMEOUT_FACTOR
POLL_S = 0.3 * TIMEOUT_FACTOR


def create(api: Api, name: str) -> None:
    """With `generateName`, `delete_abandoned` distinguishes it from a user's namespace with the same label."""
    api.request("POST", NAMESPACES, {"metadata": {"name": name, "generateName": f"{NAME}-", "labels": {LABEL: ""}}})


def delete_abandoned(api: Api, life_s: float) -> None:
    """Begins to delete the namespaces of the tests that are older than `life_s`."""
    for namespace in api.list_items(f"{NAMESPACES}?labelSelector={LABEL}"):
        metadata = namespace["metadata"]
        age_s = time.time() - parse_time(metadata["creationTimestamp"]).timestamp()
        if metadata.get("generateName") == f"{NAME}-" and age_s > life_s:
            _continue_deletion(api, namespace)


@contextmanager
def guard(argv: Sequence[str]) -> Iterator[None]:
    """Runs the command if this process is killed within the block."""
    script = 'read -r _ || exec "$@"'
    quiet = subprocess.DEVNULL
    shell = subprocess.Popen(
        ["sh", "-c", script, "sh", *argv], stdin=subprocess.PIPE, stdout=quiet, stderr=quiet, start_new_session=True
    )
    try:
        yield
    finally:
        shell.communicate(b"\n")


def build_removal(name: str) -> list[str]:
    """Returns the command that calls `remove`."""
    program = f"import sys; sys.path[:] = {sys.path!r}; from {__name__} import remove; remove({name!r})"
    return [sys.executable, "-I", "-c", program]


def remove(name: str) -> None:
    delete(connect(), name)


def delete(api: Api, name: str) -> bool:
    """Deletes the namespace and the volume of its claim. Returns true if both are gone in time."""
    volumes: list[str] = []
    for _ in repeat(DELETE_S, POLL_S):
        with suppress(ToolError, OSError):
            if namespace := api.request("GET", f"{NAMESPACES}/{name}"):
                volumes += _continue_deletion(api, namespace)
            elif not any(api.request("GET", volume) for volume in volumes):
                return True
    return False


def _continue_deletion(api: Api, namespace: Object) -> list[str]:
    """Does the next step. Returns the paths of the volumes that it has released."""
    name = namespace["metadata"]["name"]
    root = f"{NAMESPACES}/{name}"
    if is_deleting(namespace):
        if _waits_only_for_discovery(namespace):
            api.request("PUT", f"{root}/finalize", namespace | {"spec": {"finalizers": []}})
        return []
    volumes = []
    with suppress(ToolError):  # a webhook can reject these requests, and still accept the last one
        volumes = _release_volume(api, root)
        # The namespace's controller waits some seconds.
        api.request("DELETE", f"/apis/apps/v1/namespaces/{name}/deployments")
        api.request("DELETE", f"/apis/apps/v1/namespaces/{name}/replicasets")
        api.request("DELETE", f"{root}/pods")
    api.request("DELETE", root)
    return volumes


def _release_volume(api: Api, root: str) -> list[str]:
    """A class with the policy Retain would keep the volume. Only a volume that was made for the claim has its UID."""
    claim = api.request("GET", f"{root}/persistentvolumeclaims/{NAME}")
    if not claim:
        return []
    path = f"{VOLUMES}/pvc-{claim['metadata']['uid']}"
    volume = api.request("GET", path)
    if volume and spec_of(volume).get("persistentVolumeReclaimPolicy") != "Delete":
        api.request("PATCH", path, {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})
    return [path]


def _waits_only_for_discovery(namespace: Object) -> bool:
    """While an APIService is unavailable, no namespace ends. The test has created no object of such an API."""
    remaining = condition_of(namespace, "NamespaceContentRemaining") or {}
    return is_condition_true(namespace, "NamespaceDeletionDiscoveryFailure") and remaining.get("status") == "False"
