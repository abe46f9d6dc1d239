"""etcd: a member of the replicated store in which the apiserver keeps all objects, with the API of etcd v3.

    client ─► connection ─► services, cluster, maintenance, leasing, auth, queues, watch ─► member ─► storage engine
    other members ◄─► peers, peer_service ◄─► storage engine

The storage engine (`engine`) replicates the data with `raft`, applies it to `mvcc`, and writes it to `disk`.
"""
