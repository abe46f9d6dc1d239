"""Code that all programs share: flags, logs, HTTP server, TLS, health checks and clock. It does not know Kubernetes."""
