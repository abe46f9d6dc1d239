"""Explains which ResourceClaim prevents that a pod gets its devices."""

from dataclasses import replace

import numpy as np

from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.registry import RESOURCE_CLAIM_TEMPLATES
from k8sfromscratch.components.scheduler.decisions.algorithm import Refusal
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.device_filters import (
    NOT_ALLOCATED,
    NOT_AVAILABLE,
    explain_claims,
    find_claims,
    find_nodes,
    fits_devices,
)
from k8sfromscratch.core.dra.claims import find_claim_names
from k8sfromscratch.core.scheduling.pod import PodInfo
from k8sfromscratch.tools.explain.types import Snapshot, as_sentence

CREATION_FAILED = "FailedResourceClaimCreation"


def explain_missing_claim(pod: Object, info: PodInfo, cluster: ClusterState, snapshot: Snapshot) -> tuple[str, str]:
    """Returns (cause, remedy) of a problem that no node can solve, or two empty strings."""
    entries = {entry["name"]: entry for entry in spec_of(pod).get("resourceClaims") or ()}
    for entry, name in find_claim_names(pod).items():
        if name is None:
            template = entries[entry]["resourceClaimTemplateName"]
            if snapshot.is_missing(RESOURCE_CLAIM_TEMPLATES, template, info.namespace):
                cause = f"the ResourceClaimTemplate {template} does not exist"
                return cause, f"Create the ResourceClaimTemplate {template}, or correct the pod's resourceClaims."
            reported = snapshot.last_message(pod, CREATION_FAILED)
            cause = f"its ResourceClaim {entry} is not created yet from the template {template}"
            return f"{cause}: {as_sentence(reported)}" if reported else cause, "Check the kube-controller-manager."
    problem = explain_claims(info, cluster.devices)
    if not problem:
        return "", ""
    missing = [
        claim.name for claim in info.resource_claims if f"{info.namespace}/{claim.name}" not in cluster.devices.claims
    ]
    if missing:
        cause = f"the ResourceClaim {missing[0]} does not exist"
        return cause, f"Create the ResourceClaim {missing[0]}, or correct the pod's resourceClaims."
    if "device class" in problem:
        return problem, "Install the driver of these devices, which creates the class, or correct the claim."
    if not info.resource_claims:
        return "its binding has failed, and the scheduler releases its devices", "Wait a moment."
    return problem, f"Run `kubectl describe resourceclaim {info.resource_claims[0].name}`."


def describe_device_refusal(pod: PodInfo, cluster: ClusterState, refusal: Refusal, subject: str, have: str) -> str:
    """Returns a clause such as `all 3 nodes have no free devices for the claim web-gpu-x7k2p`."""
    cause = _find_cause(pod, cluster, refusal)
    if refusal.reason == NOT_AVAILABLE:
        return f"{subject} cannot use the devices of {cause}, which are on other nodes"
    if refusal.reason == NOT_ALLOCATED:
        return f"{subject} {have} no free devices for {cause}"
    return f"{subject} {have} no devices for {cause}: {refusal.reason}"


def suggest_for_devices(pod: PodInfo, cluster: ClusterState, refusal: Refusal) -> str:
    if refusal.reason == NOT_AVAILABLE:
        return f"Run the pod on the nodes of these devices, or delete the other pods that use {_find_cause(pod, cluster, refusal)}."
    return "Delete pods that use such devices, or add a node that has them: `kubectl get resourceslices` lists all devices."


def _find_cause(pod: PodInfo, cluster: ClusterState, refusal: Refusal) -> str:
    """Returns the first claim that no refused node can satisfy, or all names if only their combination fails."""
    if not pod.resource_claims:
        return " and ".join(dict.fromkeys(use.resource for use in pod.device_resources))
    for reference, claim in zip(pod.resource_claims, find_claims(pod, cluster.devices), strict=True):
        if refusal.reason == NOT_AVAILABLE:
            is_cause = bool(status_of(claim).get("allocation")) and bool(
                (refusal.rows & ~find_nodes(claim, cluster)).any()
            )
        else:
            alone = replace(pod, resource_claims=(reference,), device_resources=())
            is_cause = not np.any(fits_devices(alone, cluster, refusal.rows))
        if is_cause:
            return f"the claim {reference.name}"
    return "the claims " + " and ".join(reference.name for reference in pod.resource_claims)
