"""The `interface` of the apiserver's store, and `remote`, the client of an etcd cluster.

`components.etcd.in_process` implements the same interface without a server.
"""
