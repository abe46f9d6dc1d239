"""User names and groups of service accounts: `system:serviceaccount:NAMESPACE:NAME`."""


def build_account_groups(namespace: str) -> tuple[str, ...]:
    return "system:serviceaccounts", f"system:serviceaccounts:{namespace}"


def split_account_user(user_name: str) -> tuple[str, str] | None:
    """Returns (namespace, name), or None if the user is not a service account."""
    parts = user_name.split(":")
    if len(parts) == 4 and user_name.startswith("system:serviceaccount:") and parts[2] and parts[3]:
        return parts[2], parts[3]
    return None
