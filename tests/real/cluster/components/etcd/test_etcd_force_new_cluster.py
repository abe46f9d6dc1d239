"""--force-new-cluster: after a permanent loss of two members, the third continues alone and gets new members."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

import grpc

from tests.support.programs.etcd_cluster import ClusterMember, EtcdCluster, until


def test_force_new_cluster_needs_existing_data(tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path, 3)
    one, *_ = cluster.members
    cluster.begin(one, "new", "--force-new-cluster")
    assert one.process is not None and one.process.wait(100) == 1
    one.kill()
    assert (
        one.errors().splitlines()[-1]
        == f"etcd: --force-new-cluster needs the data of an existing member, and {one.data_dir} has none"
    )
    assert not one.data_dir.exists()


def write(member: ClusterMember, enough: Event) -> int:
    """Writes until an error occurs and returns the number of acknowledged writes."""
    number = 0
    try:
        while True:
            member.put(b"w/%d" % number, b"x")
            number += 1
            if number == 100:
                enough.set()
    except (grpc.RpcError, ValueError):  # ValueError: the channel is closed already
        return number


def test_last_member_continues_with_all_acknowledged_writes_and_gets_new_members(
    tmp_path: Path, needs: Callable[..., None]
) -> None:
    needs("etcdctl")
    with EtcdCluster(tmp_path, 3) as cluster, ThreadPoolExecutor(1) as pool:
        left = cluster.leader()
        lost = [each for each in cluster.members if each is not left]
        lease = cluster.ctl("lease", "grant", "600").split()[1]
        cluster.ctl("put", "leased", "x", f"--lease={lease}", members=[lost[0]])
        cluster_id, left_id = left.status().header.cluster_id, left.id
        enough = Event()
        writing = pool.submit(write, left, enough)
        assert enough.wait(100)
        left.kill()  # during the writes, like the other members
        acknowledged = writing.result(100)
        for each in lost:
            each.kill()
        assert acknowledged >= 100

        cluster.begin(left, "new", "--force-new-cluster")
        left.ready()
        assert "continues alone from entry" in left.errors()
        assert [left.get(b"w/%d" % number) for number in range(acknowledged)] == [b"x"] * acknowledged
        assert left.get(b"leased") == b"x" and "granted with TTL(600s)" in cluster.ctl("lease", "timetolive", lease)
        assert (left.status().header.cluster_id, left.id) == (cluster_id, left_id)
        assert [each["name"] for each in cluster.json("member", "list")["members"]] == [left.name]
        left.put(b"alone", b"1")

        cluster.begin(lost[0])  # a lost member returns with its data, but is no longer part of the cluster
        assert lost[0].process is not None and lost[0].process.wait(100) == 0
        assert "permanently removed from the cluster" in lost[0].errors()
        for each in lost:
            each.kill()
            cluster.members.remove(each)
        new = cluster.add("m3")
        assert new.get(b"alone") == b"1" and len(cluster.json("member", "list", members=[new])["members"]) == 2

        left.stop()  # without the flag it starts as a normal member
        cluster.again(left)
        until(lambda: left.put(b"after", b"2"), "both")
        assert new.get(b"after") == b"2" and new.get(b"w/%d" % (acknowledged - 1)) == b"x"
