"""Helpers that several tests share. Subject: console, page races."""


def config_map(name: str, color: str) -> dict[str, object]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"color": color}}
