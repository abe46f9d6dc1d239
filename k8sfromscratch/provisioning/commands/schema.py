"""`kfs cluster schema`: the JSON schema of the cluster file, generated from the classes that validate the file."""

import argparse
from typing import Any, Literal

from pydantic import BaseModel
from pydantic.json_schema import models_json_schema

from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.model.cluster_file import OWN_PROVIDER
from k8sfromscratch.provisioning.model.composition.encryption import EMBEDDED
from k8sfromscratch.provisioning.model.composition.extending import EXTENDS
from k8sfromscratch.provisioning.model.composition.terraform import TERRAFORM, Terraform
from k8sfromscratch.provisioning.providers.spec import ClusterSpec


def run(arguments: argparse.Namespace) -> int:
    selection.print_json(build_schema())
    return 0


def build_schema() -> dict[str, Any]:
    """Returns the schema. It checks single fields. Only `kfs` checks how they fit together."""
    models: list[tuple[type[BaseModel], Literal["validation"]]] = [
        (model, "validation") for model in (ClusterSpec, OwnMachines, Terraform)
    ]
    references, schema = models_json_schema(models)
    whole = {
        "if": {
            "anyOf": [
                {"required": ["provider"], "properties": {"provider": {"const": OWN_PROVIDER}}},
                {"required": ["masters"], "properties": {"masters": {"type": "array"}}},
            ]
        },
        "then": references[OwnMachines, "validation"],
        "else": references[ClusterSpec, "validation"],
    }
    # The other values of such a file are unknown or encrypted, so only the names of its fields can be checked.
    composing = [EXTENDS, TERRAFORM, sops.METADATA, EMBEDDED]
    names = sorted({*ClusterSpec.model_fields, *OwnMachines.model_fields, *composing})
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Cluster file of k8sfromscratch",
        "type": "object",
        "properties": {
            EXTENDS: {
                "description": "files whose values apply unless this file sets them",
                "type": ["string", "array"],
                "items": {"type": "string"},
            },
            TERRAFORM: {"anyOf": [references[Terraform, "validation"], {"type": ["object", "null"]}]},
        },
        "if": {"anyOf": [{"required": [name]} for name in composing]},
        "then": {"propertyNames": {"enum": names}},
        "else": whole,
        **schema,
    }
