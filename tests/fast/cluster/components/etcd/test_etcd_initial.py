"""Member IDs from --initial-cluster, and flags from the command line, the environment and a file."""

from pathlib import Path

import pytest

from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.components.etcd.environment import read_flags
from k8sfromscratch.components.etcd.initial import (
    InitialClusterError,
    check_own_part,
    cluster_id,
    member_id,
    parse_initial_cluster,
    same_members,
)

CLUSTER = "b=http://127.0.0.1:2,a=http://127.0.0.1:1,b=http://127.0.0.1:3"


def test_member_ids_do_not_depend_on_the_order_of_the_flag() -> None:
    assert parse_initial_cluster(CLUSTER) == {
        "a": ("http://127.0.0.1:1",),
        "b": ("http://127.0.0.1:2", "http://127.0.0.1:3"),
    }
    # The IDs of an upstream member with default flags.
    assert f"{member_id(['http://localhost:2380'], 'etcd-cluster'):x}" == "8e9e05c52164694d"
    assert f"{cluster_id([0x8E9E05C52164694D]):x}" == "cdf818194e3a8c32"
    assert member_id(["http://h:1"], "t", 5) != member_id(["http://h:1"], "t", 6), (
        "a member that is added again gets a new ID"
    )


@pytest.mark.parametrize(
    "text",
    ["a", "=http://h:1", "a=h:1", "a=ftp://h:1", "a=http://h:1/path", "a=http://h:1,b=http://h:1", "a=http://h:99999"],
)
def test_invalid_initial_cluster_is_rejected(text: str) -> None:
    with pytest.raises(InitialClusterError):
        parse_initial_cluster(text)


def test_contradictory_flags_are_rejected() -> None:
    cluster = parse_initial_cluster(CLUSTER)
    check_own_part("a", ["http://127.0.0.1:1"], cluster)
    for name, urls, said in (
        ("c", ["http://127.0.0.1:9"], "couldn't find local name 'c'"),
        ("a", ["http://127.0.0.1:9"], "has a=http://127.0.0.1:1 but missing from --initial-advertise-peer-urls"),
        (
            "a",
            ["http://127.0.0.1:1", "http://127.0.0.1:9"],
            "has http://127.0.0.1:9 but missing from --initial-cluster",
        ),
    ):
        with pytest.raises(InitialClusterError, match=said):
            check_own_part(name, urls, cluster)


def test_lease_checkpoints_depend_on_their_flag() -> None:
    assert EtcdFlags(
        experimental_enable_lease_checkpoint=True, experimental_enable_lease_checkpoint_persist=True
    ).experimental_enable_lease_checkpoint
    with pytest.raises(
        ValueError, match="--experimental-enable-lease-checkpoint-persist needs --experimental-enable-lease-checkpoint"
    ):
        EtcdFlags(experimental_enable_lease_checkpoint_persist=True)


def test_joining_member_gets_its_id_from_the_running_cluster() -> None:
    cluster = parse_initial_cluster("a=http://h:1,b=http://h:2")
    assert same_members(cluster, {7: ("http://h:2",), 8: ("http://h:1",)}) == {"a": 8, "b": 7}
    with pytest.raises(InitialClusterError, match="member count is unequal"):
        same_members(cluster, {7: ("http://h:2",)})
    with pytest.raises(InitialClusterError, match="unmatched member"):
        same_members(cluster, {7: ("http://h:2",), 8: ("http://h:3",)})


def test_environment_variable_applies_if_its_flag_is_not_set() -> None:
    environ = {
        "ETCD_NAME": "env",
        "ETCD_DATA_DIR": "/env",
        "ETCD_LISTEN_CLIENT_URLS": "http://h:1",
        "ETCD_UNKNOWN": "x",
        "ETCDCTL_API": "3",
        "ETCD_PRE_VOTE": "false",
    }
    flags, warnings = read_flags(["--data-dir=/flag", "--listen-client-urls", "http://h:2"], environ)
    assert (flags.name, flags.data_dir, flags.listen_client_urls, flags.pre_vote) == (
        "env",
        "/flag",
        ["http://h:2"],
        False,
    )
    assert sorted(warnings) == [
        "recognized environment variable ETCD_DATA_DIR, but unused: shadowed by corresponding flag",
        "recognized environment variable ETCD_LISTEN_CLIENT_URLS, but unused: shadowed by corresponding flag",
        "unrecognized environment variable ETCD_UNKNOWN=x",
    ]
    with pytest.raises(FlagError, match="flags or environment variables"):
        read_flags([], {"ETCD_ELECTION_TIMEOUT": "1"})


def test_configuration_file_replaces_all_flags(tmp_path: Path) -> None:
    file = tmp_path / "etcd.yaml"
    file.write_text(
        "name: filed\npre-vote: false\nlisten-client-urls: http://h:1,http://h:2\npeer-transport-security:\n "
        " cert-file: c\n  key-file: k\n"
    )
    flags, _ = read_flags(["--name=flag", f"--config-file={file}"], {"ETCD_NAME": "env"})
    assert (flags.name, flags.pre_vote, flags.listen_client_urls, flags.peer_cert_file) == (
        "filed",
        False,
        ["http://h:1", "http://h:2"],
        "c",
    )
    file.write_text("nam: x\n")
    with pytest.raises(FlagError, match="unknown flag: --nam"):
        read_flags([f"--config-file={file}"], {})
    with pytest.raises(FlagError, match="cannot read --config-file"):
        read_flags([f"--config-file={tmp_path / 'none'}"], {})
