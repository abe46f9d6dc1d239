"""Kubernetes client library. All components use it to access the apiserver.

Transport (HTTPS or direct call) ─► Client (verbs) ─► Informer (list and watch into a Store) ─► WorkQueue ─► reconciler

`client.https` is not exported here, because a cluster in one process does not need aiohttp to start.
"""

from k8sfromscratch.api.objects import key_of as object_key
from k8sfromscratch.client.direct import DirectTransport
from k8sfromscratch.client.events import EventRecorder
from k8sfromscratch.client.informer import Informer, Informers
from k8sfromscratch.client.key_worker import KeyWorker
from k8sfromscratch.client.kubeconfig import (
    KubeconfigError,
    client_for_addon,
    client_from_kubeconfig,
    client_in_cluster,
    load_kubeconfig,
)
from k8sfromscratch.client.leader_election import LeaderElector, LostLease
from k8sfromscratch.client.rest import Client, WatchEvent
from k8sfromscratch.client.retry import retry_on_conflict
from k8sfromscratch.client.store import Store, split_key
from k8sfromscratch.client.transport import NotConnected, Reply, StreamReply, Transport, TransportError
from k8sfromscratch.client.workqueue import ShutDown, WorkQueue

__all__ = [
    "Client",
    "DirectTransport",
    "EventRecorder",
    "Informer",
    "Informers",
    "KeyWorker",
    "KubeconfigError",
    "LeaderElector",
    "LostLease",
    "NotConnected",
    "Reply",
    "ShutDown",
    "Store",
    "StreamReply",
    "Transport",
    "TransportError",
    "WatchEvent",
    "WorkQueue",
    "client_for_addon",
    "client_from_kubeconfig",
    "client_in_cluster",
    "load_kubeconfig",
    "object_key",
    "retry_on_conflict",
    "split_key",
]
