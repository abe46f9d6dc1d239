"""The `messages` of etcd's gRPC API, and their conversion from and to the values of `core.etcd.mvcc`."""
