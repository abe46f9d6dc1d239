"""The audit log of the apiserver. `components.apiserver.audit.decisions` defines which requests are logged, and the contents of the events."""
