"""Decisions of etcd: consensus (`raft`), the key-value store (`mvcc`), users (`auth`), and its messages (`rpc`)."""
