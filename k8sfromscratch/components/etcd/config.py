"""The command line flags of etcd. Flags of upstream that are not supported here are rejected, not ignored."""

import re
from typing import ClassVar, Literal

from k8sfromscratch.component_base.flags import Duration, Flags, duration_s, flag
from k8sfromscratch.components.etcd.initial import Urls, check_url, parse_initial_cluster

ELECTION_MAX_MS = 50_000
ELECTION_HEARTBEATS_MIN = 5
"""Upstream's limits. With fewer heartbeats per election timeout, a single late heartbeat could cause an election."""


def _check_urls(value: list[str]) -> list[str]:
    return [check_url(url) for url in value]


def _check_tokens(value: str) -> None:
    if value != "simple":
        raise ValueError("only simple tokens are supported")


class EtcdFlags(Flags):
    """An environment variable can set each flag, for example ETCD_DATA_DIR for --data-dir. Flags on the command line
    have precedence.
    """

    accepts_one_dash: ClassVar[bool] = True

    # The member
    name: str = flag("default", description="name of this member")
    data_dir: str = flag("default.etcd", description="directory of the write-ahead log and the database")
    wal_dir: str = flag("", description="directory of the write-ahead log, if it is not in --data-dir")
    listen_peer_urls: list[str] = flag(
        ["http://localhost:2380"], convert=_check_urls, description="addresses for connections from other members"
    )
    listen_client_urls: list[str] = flag(
        ["http://localhost:2379"], convert=_check_urls, description="addresses for connections from clients"
    )
    listen_metrics_urls: list[str] = flag(
        [],
        convert=_check_urls,
        description="additional addresses for /metrics and /health, with HTTP/1 and without TLS",
    )
    heartbeat_interval: int = flag(100, gt=0, description="milliseconds between two heartbeats of a leader")
    election_timeout: int = flag(
        1000, gt=0, description="milliseconds without a heartbeat after which a member starts an election"
    )
    snapshot_count: int = flag(
        5000,
        gt=0,
        description="number of log entries that are kept for slow members; slower members receive a snapshot",
    )
    quota_backend_bytes: int = flag(
        2 * 1024**3, ge=0, description="size of the database from which writes are rejected; 0 means 2 GiB"
    )
    reserved_disk_bytes: int = flag(
        0,
        ge=0,
        description="disk space that is allocated in advance, so that writes continue on a full disk; needs Linux",
    )
    max_txn_ops: int = flag(128, gt=0, description="largest number of operations in a transaction")
    max_request_bytes: int = flag(1_572_864, gt=0, le=64 * 1024**2, description="largest size of a client's request")
    # The cluster
    initial_advertise_peer_urls: list[str] = flag(
        ["http://localhost:2380"], convert=_check_urls, description="addresses of this member for other members"
    )
    advertise_client_urls: list[str] = flag(
        ["http://localhost:2379"],
        convert=_check_urls,
        description="addresses of this member for clients, which `etcdctl member list` shows",
    )
    initial_cluster: str = flag(
        "", description="the first members of the cluster, as name=url,…; by default only this one"
    )
    initial_cluster_state: Literal["new", "existing"] = flag(
        "new", description="new to start a cluster; existing if this member was added to a running one"
    )
    initial_cluster_token: str = flag(
        "etcd-cluster", description="distinguishes clusters that start with the same members"
    )
    force_new_cluster: bool = flag(
        False,
        description="continue as the only member with the committed data, after a permanent loss of the others",
    )
    strict_reconfig_check: bool = flag(
        True, description="reject a change of members that would leave the cluster without a quorum"
    )
    enable_grpc_gateway: bool = flag(True, description="also serve the API as JSON below /v3/, with HTTP/1.1")
    pre_vote: bool = flag(True, description="before a member starts an election, it checks whether it can win")
    auto_compaction_mode: Literal["periodic", "revision"] = flag(
        "periodic", description="unit of --auto-compaction-retention: periodic (time) or revision"
    )
    auto_compaction_retention: str = flag(
        "0",
        description=(
            "history that is kept: a duration or a number of hours in the mode periodic, a number of revisions in the"
            " mode revision; 0 keeps all"
        ),
    )
    # Security
    cert_file: str = flag("", description="certificate of the client port")
    key_file: str = flag("", description="key of --cert-file")
    trusted_ca_file: str = flag("", description="CA of client certificates")
    client_cert_auth: bool = flag(False, description="reject clients without a certificate of --trusted-ca-file")
    peer_cert_file: str = flag("", description="certificate of this member for connections with other members")
    peer_key_file: str = flag("", description="key of --peer-cert-file")
    peer_trusted_ca_file: str = flag("", description="CA of the other members' certificates")
    peer_client_cert_auth: bool = flag(
        False, description="reject members without a certificate of --peer-trusted-ca-file"
    )
    peer_cert_allowed_cn: str = flag("", description="reject members whose certificate has another common name")
    auth_token: str = flag(
        "simple",
        check=_check_tokens,
        description="type of the tokens that clients receive for their password; only simple is supported",
    )
    auth_token_ttl: int = flag(300, gt=0, description="seconds after which an unused token becomes invalid")
    bcrypt_cost: int = flag(10, ge=4, le=31, description="cost of hashing a password; each step doubles it")
    # Operation
    log_level: Literal["debug", "info", "warn", "error", "panic", "fatal"] = flag(
        "info", description="lowest level of logged messages"
    )
    config_file: str = flag(
        "", description="YAML file with all flags; other flags and the environment have no effect then"
    )
    unsafe_no_fsync: bool = flag(
        False, description="do not sync writes to the disk: fast, but a power failure can destroy the data"
    )
    experimental_enable_lease_checkpoint: bool = flag(
        False, description="store the remaining time of leases, so that a new leader does not restart it"
    )
    experimental_enable_lease_checkpoint_persist: bool = flag(
        False,
        description="keep the stored times after a restart; always done with --experimental-enable-lease-checkpoint",
    )
    experimental_initial_corrupt_check: bool = flag(
        False, description="before this member serves clients, compare its data with the other members"
    )
    experimental_corrupt_check_time: Duration = flag(
        0.0, ge=0, description="time between comparisons of the members' data by the leader; 0 turns them off"
    )
    experimental_watch_progress_notify_interval: Duration = flag(
        600.0, gt=0, description="time between progress notifications on watches that request them"
    )
    experimental_max_learners: int = flag(1, gt=0, description="largest number of learners in the cluster")

    def check(self) -> None:
        if self.retention < 0:
            raise ValueError("--auto-compaction-retention must not be negative")
        for prefix, urls in (
            ("", self.listen_client_urls),
            ("peer-", [*self.listen_peer_urls, *self.initial_advertise_peer_urls]),
        ):
            secure = any(url.startswith("https:") for url in urls)
            if secure and not (
                getattr(self, _field(prefix, "cert_file")) and getattr(self, _field(prefix, "key_file"))
            ):
                raise ValueError(
                    f"--listen-{prefix or 'client-'}urls has https, which needs --{prefix}cert-file and"
                    f" --{prefix}key-file"
                )
        if self.client_cert_auth and not self.trusted_ca_file:
            raise ValueError("--client-cert-auth needs --trusted-ca-file")
        if (self.peer_client_cert_auth or self.peer_cert_allowed_cn) and not self.peer_trusted_ca_file:
            raise ValueError("--peer-client-cert-auth and --peer-cert-allowed-cn need --peer-trusted-ca-file")
        if self.election_timeout < ELECTION_HEARTBEATS_MIN * self.heartbeat_interval:
            raise ValueError(
                f"--election-timeout[{self.election_timeout}ms] should be at least as {ELECTION_HEARTBEATS_MIN} times"
                f" as --heartbeat-interval[{self.heartbeat_interval}ms]"
            )
        if self.election_timeout > ELECTION_MAX_MS:
            raise ValueError(
                f"--election-timeout[{self.election_timeout}ms] is too long, and should be set less than"
                f" {ELECTION_MAX_MS}ms"
            )
        if self.initial_cluster_state == "existing" and not self.initial_cluster:
            raise ValueError(
                "--initial-cluster-state=existing needs --initial-cluster with the existing members and this one"
            )
        if self.experimental_enable_lease_checkpoint_persist and not self.experimental_enable_lease_checkpoint:
            raise ValueError(
                "--experimental-enable-lease-checkpoint-persist needs --experimental-enable-lease-checkpoint"
            )
        parse_initial_cluster(self.initial_cluster)

    @property
    def members(self) -> dict[str, Urls]:
        """The peer URLs of the cluster's first members, by name. Raises ValueError."""
        return parse_initial_cluster(self.initial_cluster) or {
            self.name: tuple(sorted(self.initial_advertise_peer_urls))
        }

    @property
    def retention(self) -> float:
        """The retention of automatic compaction: seconds in the mode periodic, revisions in the mode revision, 0 if it
        is off. Raises ValueError.
        """
        text = self.auto_compaction_retention
        if self.auto_compaction_mode == "revision":
            if not re.fullmatch(r"\d+", text):
                raise ValueError(
                    f"--auto-compaction-retention must be a number of revisions in the mode revision, not {text!r}"
                )
            return float(text)
        if re.fullmatch(r"\d+", text):
            return int(text) * 3600.0
        try:
            return float(str(duration_s(text)))
        except ValueError:
            raise ValueError(
                f"--auto-compaction-retention must be a duration such as 5m or a number of hours, not {text!r}"
            ) from None


def _field(prefix: str, name: str) -> str:
    return prefix.replace("-", "_") + name
