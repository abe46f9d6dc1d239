"""Helpers that several tests share. Subject: kubelet, hostile volumes on containerd."""


def config_map(**data: str) -> dict:
    meta = {"name": "cfg", "namespace": "default"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": data}
