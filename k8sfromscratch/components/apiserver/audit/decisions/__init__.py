"""The audit policy of the apiserver, and the contents of audit events."""
