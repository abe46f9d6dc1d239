"""Recognizes extended resources, which devices and administrators add to nodes, for example `example.com/gpu`."""


def is_extended(resource: str) -> bool:
    """Returns whether the name of a resource has a domain outside of kubernetes.io."""
    domain, slash, _ = resource.partition("/")
    return bool(slash) and "kubernetes.io" not in domain and not resource.startswith("requests.")
