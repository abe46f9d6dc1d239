"""Keeps the revocations of nodes' certificates through a restore.

The apiservers read them from a ConfigMap (`components.apiserver.decisions.authn.revocation`), and a backup contains an
earlier state of it. Deployments therefore also store them with the cluster's keys, which the control host and each
master have.
"""

import json
import re
from collections.abc import Collection, Iterable, Mapping
from datetime import datetime

from k8sfromscratch.api.times import format_time
from k8sfromscratch.core.lifecycle.keys import RETIRED, REVOCATIONS, Files

Entries = Mapping[str, str]
"""Name of a node → the time of its revocation, and optionally the hash of a certificate that stays valid."""
_REMOVED_KEY = re.compile(rf"{RETIRED}removed-\w+/kubelet-server-(.+)\.key")


def list_removed_nodes(files: Files) -> set[str]:
    """Returns the names of all nodes that a deployment has removed. A later machine can have such a name."""
    matches = map(_REMOVED_KEY.fullmatch, files)
    return {match[1] for match in matches if match}


def merge_revocations(*sources: Entries) -> dict[str, str]:
    """Returns the latest entry of each node. Of two with the same time, that of the later source counts."""
    entries = (entry for source in sources for entry in source.items())
    return dict(sorted(entries, key=lambda entry: (entry[0], entry[1].split()[:1])))


def read_revocations(files: Files) -> dict[str, str]:
    """Returns the entries that are stored with the keys. Raises ValueError."""
    try:
        return {str(name): str(entry) for name, entry in json.loads(files.get(REVOCATIONS, "{}")).items()}
    except (ValueError, AttributeError) as error:
        raise ValueError(f"{REVOCATIONS} in the directory of the keys is damaged ({error}): delete it") from error


def select_restored_revocations(
    copies: Collection[Files], live: Entries, earlier_nodes: Iterable[str], listed: Collection[str], now: datetime
) -> dict[str, str]:
    """Returns the entries that a restore adds to those of the backup. Raises ValueError.

    `copies` are the keys of the masters and of the control host, and `live` is the ConfigMap if an apiserver still responds. Each node that the
    cluster has had and that is not `listed` is revoked now, because all records of its removal may be lost.
    """
    removed = {name for files in copies for name in list_removed_nodes(files)}
    gone = dict.fromkeys({*earlier_nodes, *removed} - {*listed}, format_time(now))
    return merge_revocations(*map(read_revocations, copies), live, gone)
