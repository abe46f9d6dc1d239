"""gRPC over HTTP/2, and protobuf messages. Both sides work without sockets.

The server in `components.etcd` and the client in `storage.channel` send and receive the bytes.
"""
