"""etcd: a member of the replicated store in which the apiserver keeps all objects, with the API of etcd v3.

    client ─► connection ─► services, cluster, maintenance, leasing, auth, queues, watch ─► member ─► storage engine
    other members ◄─► peers, peer_service ◄─► storage engine

The storage engine (`engine`) replicates the data with `raft`, applies it to `mvcc`, and writes it to `disk`.

It supports:

- KV, Watch, Lease, Cluster, Maintenance, Lock and Election; Auth with simple tokens or client certificates
- the JSON gateway below `/v3/`, and `/health`, `/livez`, `/readyz`, `/version` and `/metrics`
- lease checkpoints with `--experimental-enable-lease-checkpoint`
- clusters of several members: bootstrap, join, leave, replace, learners, leadership transfer, linearizable reads,
  mutual TLS, corruption checks. All members need the same byte order and page size.
- recovery: restore into a new cluster, or continue with one member of a lost cluster (`--force-new-cluster`)
- alarms, quotas, defragmentation, hashes and automatic compaction
- flags from the command line, the environment or a file
"""
