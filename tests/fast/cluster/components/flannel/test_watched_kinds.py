"""flanneld receives the changes of pods only in a cluster with NetworkPolicies."""

from collections import defaultdict
from typing import Any
from unittest.mock import MagicMock

from k8sfromscratch.api.registry import NETWORK_POLICIES, PODS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.flannel.policies import PolicyEnforcer


def test_the_first_policy_starts_the_informer_of_pods() -> None:
    opened: dict[Any, MagicMock] = defaultdict(MagicMock)
    informers = MagicMock(get=lambda resource, **_: opened[resource])
    PolicyEnforcer(informers, Env(), MagicMock(), node_name="node-1", resync_s=30)
    assert PODS not in opened
    (on_policy,) = opened[NETWORK_POLICIES].add_handler.call_args.args
    for name in ("first", "second"):
        on_policy(None, {"metadata": {"namespace": "a", "name": name}})
    assert opened[PODS].add_handler.call_count == 1
