"""A leader that has lost its followers without noticing it does not renew leases."""

import signal
from collections.abc import Callable
from pathlib import Path

import grpc
import pytest

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.programs.etcd_cluster import EtcdCluster, until

PATIENT = ("--heartbeat-interval=100", "--election-timeout=3000")
"""The time after which a leader notices that it has lost its followers."""


def test_leader_without_followers_renews_no_lease(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("etcdctl")
    with EtcdCluster(tmp_path, 3, *PATIENT) as cluster:
        leader = cluster.leader()
        granted = leader.call("Lease/LeaseGrant", m.LeaseGrantRequest(TTL=300), m.LeaseGrantResponse)
        assert leader.channel is not None
        path = "/etcdserverpb.Lease/LeaseKeepAlive"
        keep = leader.channel.stream_stream(
            path, m.LeaseKeepAliveRequest.SerializeToString, m.LeaseKeepAliveResponse.FromString
        )

        def renewed(timeout_s: float) -> int:
            return int(next(keep(iter([m.LeaseKeepAliveRequest(ID=granted.ID)]), timeout=timeout_s)).TTL)

        assert renewed(60) == 300
        others = [each for each in cluster.members if each is not leader]
        for each in others:
            each.tell(signal.SIGSTOP)
        with pytest.raises(grpc.RpcError) as refused:
            renewed(2)
        assert refused.value.code() in (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.UNAVAILABLE)
        for each in others:
            each.tell(signal.SIGCONT)
        assert until(lambda: renewed(20), "there is a leader again") == 300
