"""Connections to machines: the typed calls of `remote`, their shell commands, OpenSSH, and port forwarding."""
