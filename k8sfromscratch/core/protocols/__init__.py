"""Network protocols as state machines that receive and return bytes: gRPC (`rpc`), SPDY and WebSocket (`streams`)."""
