"""The audit log of the apiserver. `decisions` defines which requests are logged, and the contents of the events."""
