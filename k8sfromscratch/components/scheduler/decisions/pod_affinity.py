"""InterPodAffinity: required and preferred affinity between pods, by topology domain.

A domain is the set of nodes with the same value of the term's topology key. A node without the key has no domain.
"""

import numpy as np
import numpy.typing as npt

from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.core.scheduling.pod import PodInfo

AFFINITY_REASON = "node(s) didn't match pod affinity rules"
ANTI_AFFINITY_REASON = "node(s) didn't match pod anti-affinity rules"
EXISTING_REASON = "node(s) didn't satisfy existing pods anti-affinity rules"


def required_affinity(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Returns the rows whose domains contain a matching pod for each term.

    If no pod matches any term anywhere and the pod matches all of its own terms, it is the first of its group. It can
    then run on each node that has the topology keys.
    """
    mask = np.ones(cluster.rows, dtype=np.bool_)
    if not pod.required_affinity:
        return mask
    has_keys = np.ones(cluster.rows, dtype=np.bool_)
    has_match = False
    for term in pod.required_affinity:
        domains = cluster.domains(term.topology_key)
        has_keys &= domains.ids[: cluster.rows] >= 0 if domains is not None else np.zeros(cluster.rows, dtype=np.bool_)
        matching = cluster.selected_in_domain(term)
        has_match |= bool(matching.any())
        mask &= matching > 0
    if not has_match and all(cluster.term_selects(term, pod.group) for term in pod.required_affinity):
        return has_keys
    return mask & has_keys


def required_anti_affinity(pod: PodInfo, cluster: ClusterState) -> Mask:
    mask = np.ones(cluster.rows, dtype=np.bool_)
    for term in pod.required_anti_affinity:
        mask &= cluster.selected_in_domain(term) == 0
    return mask


def existing_anti_affinity(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Returns the rows whose domains contain no running pod with an anti-affinity term that matches this pod."""
    mask = np.ones(cluster.rows, dtype=np.bool_)
    for _, pods in cluster.terms_in_domain(cluster.anti_terms, pod.group):
        mask &= pods == 0
    return mask


def score(pod: PodInfo, cluster: ClusterState) -> npt.NDArray[np.float64] | None:
    """Returns the sum of the weights per row, or None if no term applies."""
    weighted = [(term.weight, cluster.selected_in_domain(term)) for term in pod.preferred_affinity]
    if not weighted and pod.profile.ignores_running_preferences:
        return None
    of_required = pod.profile.required_affinity_weight
    weighted += [
        (term.weight or of_required, pods) for term, pods in cluster.terms_in_domain(cluster.soft_terms, pod.group)
    ]
    if not weighted:
        return None
    total = np.zeros(cluster.rows, dtype=np.float64)
    for weight, pods in weighted:
        total += weight * pods
    return total
