"""The kubelet's file with the memory of containers, `memory_manager_state`, in upstream's format.

    {"policyName": "Static",
     "machineState": {"0": {"numberOfAssignments": 1, "cells": [0], "memoryMap": {"memory": {
         "total": 2048, "systemReserved": 512, "allocatable": 1536, "reserved": 512, "free": 1024}}}},
     "entries": {POD_UID: {CONTAINER: [{"numaAffinity": [0], "type": "memory", "size": 512}]}}, "checksum": …}

The state of the machine follows from the entries. The file contains it so that a kubelet notices if the machine or the
reserved memory has changed. `cpu_checkpoint` describes the checksum.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from k8sfromscratch.components.kubelet.devices.decisions.checkpoint import hash_text
from k8sfromscratch.core.node_resources.errors import InvalidState
from k8sfromscratch.core.node_resources.memory_policy import Block, Machine, Owner, count_use

STATIC = "Static"
_SIZES = {
    "total": "TotalMemSize",
    "systemReserved": "SystemReserved",
    "allocatable": "Allocatable",
    "reserved": "Reserved",
    "free": "Free",
}


def encode_memory_state(machine: Machine, blocks: Mapping[Owner, tuple[Block, ...]]) -> bytes:
    entries: dict[str, dict[str, Any]] = {}
    for (uid, name), owned in sorted(blocks.items()):
        entries.setdefault(uid, {})[name] = [
            {"numaAffinity": list(block.nodes), "type": block.type, "size": block.size} for block in owned
        ]
    document = {
        "policyName": STATIC,
        "machineState": _describe(machine, blocks),
        **({"entries": entries} if entries else {}),
    }
    return json.dumps({**document, "checksum": _hash_state(document)}, separators=(",", ":")).encode()


def decode_memory_state(content: bytes, policy: str, machine: Machine) -> dict[Owner, tuple[Block, ...]]:
    """Returns the blocks of each container. Raises InvalidState if the file does not fit to the policy or the machine."""
    try:
        document = json.loads(content)
        if document.get("checksum") and document["checksum"] != _hash_state(document):
            raise InvalidState("checkpoint is corrupted")
        if document["policyName"] != policy:
            raise InvalidState(
                f'[memorymanager] configured policy "{policy}" differs from state checkpoint policy'
                f' "{document["policyName"]}"'
            )
        blocks = {
            (uid, name): tuple(Block(tuple(each["numaAffinity"]), each["type"], each["size"]) for each in owned)
            for uid, containers in (document.get("entries") or {}).items()
            for name, owned in containers.items()
        }
        if policy == STATIC and _sum_groups(document["machineState"]) != _sum_groups(_describe(machine, blocks)):
            raise InvalidState("[memorymanager] the expected machine state is different from the real one")
        return blocks
    except InvalidState:
        raise
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise InvalidState(f"checkpoint is corrupted: {error!r}") from error


def _describe(machine: Machine, blocks: Mapping[Owner, tuple[Block, ...]]) -> dict[str, Any]:
    use = count_use(machine, [block for owned in blocks.values() for block in owned])
    return {
        str(node): {
            "numberOfAssignments": use[node].blocks,
            "memoryMap": {
                type: {
                    "total": size.total,
                    "systemReserved": size.system_reserved,
                    "allocatable": size.allocatable,
                    "reserved": use[node].used[type],
                    "free": size.allocatable - use[node].used[type],
                }
                for type, size in sorted(types.items())
            },
            "cells": sorted(use[node].group),
        }
        for node, types in sorted(machine.items())
    }


def _sum_groups(state: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the state with the free memory of each group of nodes. Its distribution in the group does not matter."""
    return {
        node: (
            found["numberOfAssignments"],
            sorted(found["cells"]),
            {
                type: (
                    *(sizes[name] for name in ("total", "systemReserved", "allocatable")),
                    sum(state[str(other)]["memoryMap"][type]["free"] for other in found["cells"]),
                )
                for type, sizes in found["memoryMap"].items()
            },
        )
        for node, found in state.items()
    }


def _hash_state(document: Mapping[str, Any]) -> int:
    nodes = [
        f"{node}:<*>{{NumberOfAssignments:(int){found['numberOfAssignments']}"
        f" MemoryMap:(map[v1.ResourceName]*state.MemoryTable){_print_map(_print_sizes(found['memoryMap']))}"
        f" Cells:([]int){_print_list(found['cells'])}}}"
        for node, found in sorted((document.get("machineState") or {}).items(), key=lambda item: int(item[0]))
    ]
    pods = [
        f"{uid}:{_print_map(f'{name}:{_print_list(map(_print_block, owned))}' for name, owned in sorted(found.items()))}"
        for uid, found in sorted((document.get("entries") or {}).items())
    ]
    return hash_text(
        f"(*state.MemoryManagerCheckpoint){{PolicyName:(string){document['policyName']}"
        f" MachineState:(state.NUMANodeMap){_print_map(nodes)}"
        f" Entries:(state.ContainerMemoryAssignments){_print_map(pods)} Checksum:(checksum.Checksum)0}}"
    )


def _print_sizes(types: Mapping[str, Mapping[str, int]]) -> Iterable[str]:
    for type, sizes in sorted(types.items()):
        yield f"{type}:<*>{{{' '.join(f'{field}:(uint64){sizes[name]}' for name, field in _SIZES.items())}}}"


def _print_block(block: Mapping[str, Any]) -> str:
    nodes = _print_list(block["numaAffinity"])
    return f"{{NUMAAffinity:([]int){nodes} Type:(v1.ResourceName){block['type']} Size:(uint64){block['size']}}}"


def _print_list(items: Iterable[object]) -> str:
    return f"[{' '.join(map(str, items))}]"


def _print_map(entries: Iterable[str]) -> str:
    return f"map[{' '.join(entries)}]"
