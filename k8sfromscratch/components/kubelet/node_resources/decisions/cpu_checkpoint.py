"""The kubelet's file with the processors of containers, `cpu_manager_state`, in upstream's format.

    {"policyName": "static", "defaultCpuSet": "0,3", "entries": {POD_UID: {CONTAINER: "1-2"}}, "checksum": 1058907510}

`defaultCpuSet` contains the shared processors. The checksum is the 32-bit FNV-1a hash of the text with which Go's package
`spew` prints the struct. A file without a checksum is valid.
"""

import json
from collections.abc import Mapping

from k8sfromscratch.components.kubelet.devices.decisions.checkpoint import hash_text
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_policy import Owner
from k8sfromscratch.core.node_resources.cpu_lists import CpuSet, format_cpu_list, parse_cpu_list
from k8sfromscratch.core.node_resources.errors import InvalidState

STATIC = "static"


def encode_cpu_state(shared: CpuSet, exclusive: Mapping[Owner, CpuSet]) -> bytes:
    entries: dict[str, dict[str, str]] = {}
    for (uid, name), cpus in sorted(exclusive.items()):
        entries.setdefault(uid, {})[name] = format_cpu_list(cpus)
    text = format_cpu_list(shared)
    document = {
        "policyName": STATIC,
        "defaultCpuSet": text,
        **({"entries": entries} if entries else {}),
        "checksum": _hash_state(STATIC, text, entries),
    }
    return json.dumps(document, separators=(",", ":")).encode()


def decode_cpu_state(content: bytes, policy: str) -> tuple[CpuSet, dict[Owner, CpuSet]]:
    """Returns the shared processors, and the exclusive ones. Raises InvalidState, also for the file of another policy."""
    try:
        document = json.loads(content)
        name, text = document["policyName"], document.get("defaultCpuSet") or ""
        entries: dict[str, dict[str, str]] = document.get("entries") or {}
        if document.get("checksum") and document["checksum"] != _hash_state(name, text, entries):
            raise InvalidState("checkpoint is corrupted")
        if name != policy:
            raise InvalidState(f'configured policy "{policy}" differs from state checkpoint policy "{name}"')
        exclusive = {
            (uid, container): parse_cpu_list(cpus)
            for uid, containers in entries.items()
            for container, cpus in containers.items()
        }
        return parse_cpu_list(text), exclusive
    except InvalidState:
        raise
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise InvalidState(f"checkpoint is corrupted: {error!r}") from error


def _hash_state(policy: str, shared: str, entries: Mapping[str, Mapping[str, str]]) -> int:
    pods = (
        f"{uid}:map[{' '.join(f'{name}:{cpus}' for name, cpus in sorted(containers.items()))}]"
        for uid, containers in sorted(entries.items())
    )
    return hash_text(
        f"(*state.CPUManagerCheckpoint){{PolicyName:(string){policy} DefaultCPUSet:(string){shared}"
        f" Entries:(map[string]map[string]string)map[{' '.join(pods)}] Checksum:(checksum.Checksum)0}}"
    )
