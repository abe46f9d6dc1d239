"""HTTP/2, gRPC and protobuf messages. Both sides work without sockets.

The servers in `components.etcd` and `component_base.http`, and the client in `storage.channel` send and receive the bytes.
"""
