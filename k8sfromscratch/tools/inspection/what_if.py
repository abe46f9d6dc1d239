"""`kfs what-if -f FILE`: predicts the nodes of the pods in a manifest, without creating them.

    manifest ─► pod or pod template ─► POST with dryRun=All ─► pod with defaults ─► core.explain.placement
                                                           └─► claims that controllers would create for the pod

The dry run applies the cluster's defaults and admission plugins, so a pod that these reject is reported as rejected.
"""

import argparse
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import yaml

from k8sfromscratch import command_options
from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.api.errors import BadRequest, Forbidden, Invalid
from k8sfromscratch.api.objects import Object, annotations_of, metadata_of, spec_of, status_of
from k8sfromscratch.api.registry import NODES, PODS, RESOURCE_CLAIM_TEMPLATES
from k8sfromscratch.components.controller_manager.decisions.devices import resource_claims
from k8sfromscratch.components.controller_manager.decisions.volumes import ephemeral_volume
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra.claims import POD_CLAIM_ANNOTATION
from k8sfromscratch.core.plan import Create
from k8sfromscratch.tools.explain.placement import Placement, place_pod
from k8sfromscratch.tools.explain.rejections import explain_rejection
from k8sfromscratch.tools.explain.types import Snapshot, as_sentence
from k8sfromscratch.tools.inspection.connection import Connection, with_connection
from k8sfromscratch.tools.inspection.errors import InspectionError, describe_error
from k8sfromscratch.tools.inspection.gather import read_snapshot
from k8sfromscratch.tools.inspection.why import format_nodes


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "-f", "--filename", required=True, metavar="FILE", help="manifest of pods or workloads, or - for standard input"
    )
    command_options.add_namespace(parser)


@with_connection
async def run(connection: Connection, arguments: argparse.Namespace) -> int:
    """Returns 1 if a pod would not run."""
    pods = read_pods(arguments.filename)
    placements = []
    for pod in pods:
        placement = await _predict(connection, pod)
        placements.append(placement)
        print("\n".join(format_placement(pod["metadata"]["name"], placement)))
    return 0 if all(placement.best is not None for placement in placements) else 1


async def _predict(connection: Connection, pod: Object) -> Placement:
    metadata = pod["metadata"]
    namespace = metadata.get("namespace") or connection.namespace
    # A pod with this name may exist, so the apiserver generates another one.
    generated = {**metadata, "namespace": namespace, "generateName": f"{metadata['name']}-"}
    del generated["name"]
    try:
        admitted = await connection.client.create(PODS, {**pod, "metadata": generated}, dry_run=True)
    except (Forbidden, Invalid, BadRequest) as error:
        rejection = explain_rejection(error.message)
        return Placement((), f"the apiserver would reject it: {error.message}", rejection.remedy)
    snapshot = await read_snapshot(connection.client, namespace, connection.now())
    if NODES in snapshot.unreadable:
        raise InspectionError(describe_error(Forbidden(snapshot.unreadable[NODES])))
    return place_pod(*await _add_claims(connection, admitted, snapshot))


async def _add_claims(connection: Connection, pod: Object, snapshot: Snapshot) -> tuple[Object, Snapshot]:
    """Adds the claims that controllers create for the pod's ephemeral volumes and devices, each from a dry run."""
    templates = {
        objects.name(found): found for found in snapshot.list(RESOURCE_CLAIM_TEMPLATES, objects.namespace(pod))
    }
    steps = (*ephemeral_volume.plan(pod, {}).steps, *resource_claims.plan_pod(pod, {}, templates).steps)
    known, statuses = dict(snapshot.objects), []
    for step in steps:
        if isinstance(step, Create):
            claim = await connection.client.create(step.resource, step.object, dry_run=True)
            known[step.resource] = [*known.get(step.resource, ()), claim]
            if entry := annotations_of(claim).get(POD_CLAIM_ANNOTATION):
                statuses.append({"name": entry, "resourceClaimName": objects.name(claim)})
    status = {**status_of(pod), "resourceClaimStatuses": statuses}
    return {**pod, "status": status}, replace(snapshot, objects=known)


def read_pods(filename: str) -> list[Object]:
    """Returns the pods of a manifest, and one pod for each workload in it. Raises InspectionError."""
    try:
        text = sys.stdin.read() if filename == "-" else Path(filename).read_text()
        documents = [document for document in yaml_limits.load_all(text) if document]
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not text"
        raise InspectionError(f"{filename} cannot be read: {reason}") from error
    except yaml.YAMLError as error:
        raise InspectionError(f"{filename} is not YAML: {error}") from error
    pods = [pod for document in documents if isinstance(document, dict) for pod in _find_pods(document)]
    if not pods:
        raise InspectionError(
            f"{filename} contains no pods: name a manifest of a Pod, a Deployment or another workload"
        )
    return pods


def _find_pods(document: Object) -> Iterator[Object]:
    if document.get("kind") == "List":
        for item in document.get("items") or ():
            yield from _find_pods(item)
        return
    metadata, spec = metadata_of(document), spec_of(document)
    if document.get("kind") == "Pod":
        yield {**document, "metadata": {"name": "pod", **metadata}}
        return
    template = ((spec.get("jobTemplate") or {}).get("spec") or spec).get("template")
    if isinstance(template, dict) and "spec" in template:
        names = {"name": metadata.get("name") or "pod", "namespace": metadata.get("namespace")}
        # A new pod of a StatefulSet gets new claims, like a pod with ephemeral volumes.
        claims = {
            claim["metadata"]["name"]: {"volumeClaimTemplate": {"spec": claim.get("spec")}}
            for claim in spec.get("volumeClaimTemplates") or ()
        }
        volumes = [volume for volume in template["spec"].get("volumes") or () if volume.get("name") not in claims]
        volumes += [{"name": name, "ephemeral": source} for name, source in claims.items()]
        yield {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {**metadata_of(template), **names},
            "spec": {**template["spec"], "volumes": volumes},
        }


def format_placement(name: str, placement: Placement) -> Iterator[str]:
    best = placement.best
    if best is None:
        yield f"Pod {name} would not run: {as_sentence(placement.cause)}"
        yield f"Remedy: {placement.remedy}"
    else:
        equal = [result.node for result in placement.nodes if not result.plugin and result.score == best.score]
        fitting = sum(not result.plugin for result in placement.nodes)
        others = f" or {len(equal) - 1} equal {'node' if len(equal) == 2 else 'nodes'}" if len(equal) > 1 else ""
        reason = "the only node that can run it" if fitting == 1 else f"the best score of {fitting} nodes"
        yield f"Pod {name} would run on {best.node}{others}: {reason}."
    if placement.nodes:
        yield ""
        yield from format_nodes(placement.nodes)
