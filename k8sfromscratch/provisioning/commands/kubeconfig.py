"""`kfs cluster kubeconfig`: prints the administrator's kubeconfig or its path, or merges it into the user's.

With `--user`, it issues a kubeconfig for a name of the setting `users`.
"""

import argparse

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.runner import contexts


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select_any(arguments)
    file = cluster.require_kubeconfig()
    contexts.refresh_contexts(cluster)
    if arguments.user is not None:
        selection.refuse_process(arguments.name)
        from k8sfromscratch.provisioning.commands.user_kubeconfig import issue_kubeconfig  # needs the provisioner

        text = issue_kubeconfig(selection.select(arguments, as_applied=True), arguments.user)
        result = yaml_limits.load(text)
    elif arguments.merge:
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
