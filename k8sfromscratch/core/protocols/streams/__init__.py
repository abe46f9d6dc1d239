"""Protocols for exec, attach and port-forward: SPDY, WebSocket, and the translation between them. Contains no I/O."""
