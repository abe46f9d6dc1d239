"""The `server` and the `client` for gRPC on the Unix sockets of a node."""
