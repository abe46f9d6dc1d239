"""`kfs cluster kubeconfig`: prints the administrator's kubeconfig or its path, or merges it into the user's."""

import argparse

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.runner import contexts


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select_any(arguments)
    file = cluster.require_kubeconfig()
    contexts.refresh_contexts(cluster)
    if arguments.merge:
        merged = contexts.merge_context(cluster)
        result = {"kubeconfig": str(merged), "context": cluster.context}
        text = contexts.describe_merge(cluster, merged)
    elif arguments.path:
        result = {"kubeconfig": str(file)}
        text = str(file)
    else:
        text = file.read_text().rstrip("\n")
        result = yaml_limits.load(text)
    if arguments.json:
        selection.print_json(result)
    else:
        print(text)
    return 0
