"""`kfs cluster kubeconfig`: prints the administrator's kubeconfig or its path, or merges it into the user's."""

import argparse

from k8sfromscratch.cli.cluster import selection


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_cluster_arguments(parser)
    group = parser.add_mutually_exclusive_group()
    group.add_argument("--path", action="store_true", help="print only the path of the file")
    group.add_argument(
        "--merge",
        action="store_true",
        help="add the context kfs-NAME to the first file in $KUBECONFIG or to ~/.kube/config, and select it",
    )
    selection.add_json(parser)


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select_any(arguments)
    from k8sfromscratch.api.encoding import yaml_limits
    from k8sfromscratch.provisioning.managed import contexts

    file = cluster.require_kubeconfig()
    contexts.refresh_contexts(cluster)
    if arguments.merge:
        merged = contexts.merge_context(cluster)
        result, text = {"kubeconfig": str(merged), "context": cluster.context}, contexts.describe_merge(cluster, merged)
    elif arguments.path:
        result, text = {"kubeconfig": str(file)}, str(file)
    else:
        text = file.read_text().rstrip("\n")
        result = yaml_limits.load(text)
    if arguments.json:
        selection.print_json(result)
    else:
        print(text)
    return 0
