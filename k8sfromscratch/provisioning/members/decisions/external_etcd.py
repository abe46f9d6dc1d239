"""Decides whether the apiservers may start with an external etcd cluster, without losing or hiding data.

the store is      and                                          result
────────────────  ───────────────────────────────────────────  ──────────────────────────
empty             no cluster has run on the machines           a new cluster
empty             a cluster has run                            refused
another cluster's                                              refused
the previous one  (other endpoints of the same members)        continues
a copy            the apiservers are stopped, same content     the move is complete
a copy            the previous store has later writes          refused
a copy            the previous store is lost                   a restore; the apiservers must be stopped
"""

from dataclasses import dataclass

from k8sfromscratch.provisioning.codes import Code

GUIDE = "see the guide `Use your own etcd cluster`"


@dataclass(frozen=True)
class Content:
    """What an etcd cluster contains."""

    cluster_id: int
    objects: int
    digest: str
    """Equal for stores with the same revision of each object."""
    is_foreign: bool = False
    """True if its objects name another CA than this cluster's."""


def check_store(wanted: Content, previous: Content | None, *, is_changed: bool, has_run: bool, is_serving: bool) -> str:
    """Returns why the apiservers must not use the store `wanted`, or "".

    `is_changed` is true if the masters are configured with other endpoints. `previous` is their content, or None if
    they do not respond. `is_serving` is true if an apiserver may be running.
    """
    if wanted.is_foreign:
        return Code.OTHER_CLUSTER.mark(
            "it contains the data of a cluster with another CA. Each cluster needs its own etcd. To continue that"
            " cluster, get its keys with `kfs cluster take-over --backup`"
        )
    if not wanted.objects and (has_run or (previous is not None and previous.objects)):
        return Code.DATA_AT_RISK.mark(
            f"it is empty, but the cluster exists and would lose all objects: move its data ({GUIDE}), or destroy it"
            " first"
        )
    if not is_changed or not wanted.objects or (previous is not None and previous.cluster_id == wanted.cluster_id):
        return ""
    if is_serving:
        return Code.EXTERNAL_ETCD_OUTDATED.mark(
            "the apiservers still write to the previous etcd: stop them with `kfs cluster backup create --final`, and"
            f" copy that snapshot; {GUIDE}"
        )
    if previous is not None and previous.digest != wanted.digest:
        return Code.EXTERNAL_ETCD_OUTDATED.mark(
            "its content differs from that of the previous etcd, so writes would be lost: restore the snapshot of"
            f" `kfs cluster backup create --final` there; {GUIDE}"
        )
    return ""
