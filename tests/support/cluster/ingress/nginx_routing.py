"""Helpers that several tests share. Subject: ingress, nginx routing."""

NGINX = "nginx.ingress.kubernetes.io/"


def ingress(name: str, host: str | None, *paths: tuple[str, str, str], tls: str = "", **annotations: str) -> dict:
    """`paths` are (path, type, Service)."""
    rule = {
        "http": {
            "paths": [
                {"path": path, "pathType": kind, "backend": {"service": {"name": service, "port": {"number": 80}}}}
                for path, kind, service in paths
            ]
        }
    }
    spec: dict = {"rules": [{**({"host": host} if host else {}), **rule}]}
    if tls:
        spec["tls"] = [{"hosts": [host], "secretName": tls}]
    found = {NGINX + key.replace("_", "-"): value for key, value in annotations.items()}
    return {"metadata": {"namespace": "default", "name": name, "annotations": found}, "spec": spec}
