"""The audit log of the apiserver. `core.apiserver.audit` defines which requests are logged, and the contents of the events."""
