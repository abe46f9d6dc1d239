"""`kfs cluster schema`: the JSON schema of the cluster file, generated from the classes that validate the file."""

import argparse
from typing import Any

from pydantic.json_schema import models_json_schema

from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.model.cluster_file import OWN_PROVIDER
from k8sfromscratch.provisioning.providers.spec import ClusterSpec


def run(arguments: argparse.Namespace) -> int:
    selection.print_json(build_schema())
    return 0


def build_schema() -> dict[str, Any]:
    """Returns the schema. It checks single fields. Only `kfs` checks how they fit together."""
    references, schema = models_json_schema([(ClusterSpec, "validation"), (OwnMachines, "validation")])
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Cluster file of k8sfromscratch",
        "type": "object",
        "if": {
            "anyOf": [
                {"required": ["provider"], "properties": {"provider": {"const": OWN_PROVIDER}}},
                {"required": ["masters"], "properties": {"masters": {"type": "array"}}},
            ]
        },
        "then": references[OwnMachines, "validation"],
        "else": references[ClusterSpec, "validation"],
        **schema,
    }
