"""Issues the kubeconfig of `kfs cluster kubeconfig --user`. Only the output has its key."""

import base64
from datetime import UTC, datetime, timedelta

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.api.encoding.yaml_text import to_yaml
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.cluster.key_store import parse_people
from k8sfromscratch.provisioning.cluster.user_certificates import issue_user_certificate
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster


def issue_kubeconfig(cluster: ManagedCluster, name: str) -> str:
    """It has the servers of the administrator's kubeconfig, and selects the user's first namespace."""
    keys = read_key_set(cluster.directory / "pki")
    deployed = parse_people(keys).users
    if keys is None or name not in deployed:
        others = f", only {', '.join(deployed)}" if deployed else ""
        raise SpecError(
            f"the cluster {cluster.name} has no user {name!r}{others}: add it to `users`, and run `kfs cluster apply`",
            code=Code.UNKNOWN_USER,
        )
    lifetime = timedelta(hours=cluster.spec.certificate_lifetime_hours)
    certificate, key = issue_user_certificate(keys, name, lifetime, datetime.now(UTC))
    credentials = {
        "client-certificate-data": base64.b64encode(certificate).decode(),
        "client-key-data": base64.b64encode(key).decode(),
    }
    namespaces = [namespace for user in cluster.spec.users if user.name == name for namespace in user.namespaces]
    servers = yaml_limits.load(cluster.kubeconfig.read_text())["clusters"]
    # A person who merges the files of several clusters needs distinct entries.
    user = f"{name}@{cluster.name}"
    shared = {"user": user, **({"namespace": namespaces[0]} if namespaces else {})}
    contexts = [
        {"name": f"{name}@{server['name']}", "context": {"cluster": server["name"], **shared}} for server in servers
    ]
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": servers,
        "users": [{"name": user, "user": credentials}],
        "contexts": contexts,
        "current-context": contexts[0]["name"],
    }
    return to_yaml(config).decode().rstrip("\n")
