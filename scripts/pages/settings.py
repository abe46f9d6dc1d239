"""Describes the fields of a cluster file from their models."""

from collections.abc import Mapping

from pydantic import BaseModel
from pydantic.fields import FieldInfo
from pydantic_core import PydanticUndefined

from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.model.sections.addons import Addons
from k8sfromscratch.provisioning.model.sections.alerts import Alerts, Mail
from k8sfromscratch.provisioning.model.sections.fence import Fence
from k8sfromscratch.provisioning.model.sections.manifests import Source
from k8sfromscratch.provisioning.model.sections.storage import S3, Backups, ExternalEtcd
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.providers.pools import ExtraDisk, MachineNetwork, MachinePool
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from scripts.pages.markdown import format_code, format_table

SECTIONS: dict[str, type[BaseModel]] = {
    "`addons`": Addons,
    "`alerts`": Alerts,
    "`alerts.mail`": Mail,
    "`backups`": Backups,
    "`backups.s3`": S3,
    "`external_etcd`": ExternalEtcd,
    "An entry of `manifests`": Source,
    "The lab's `pools.NAME`": MachinePool,
    "The lab's `extra_disks.NAME`": ExtraDisk,
    "The lab's `machine_network`": MachineNetwork,
    "The `fence` of your own machine": Fence,
}
"""The settings that have fields of their own, by their heading."""


def build_settings() -> str:
    """The settings of every cluster, those of the lab, and those of your own machines, each in a section."""
    shared = ClusterSettings.model_fields
    text = f"## Every cluster\n\n{_settings_table(shared, has_variables=True)}"
    for title, model in (("The lab", ClusterSpec), ("Your own machines", OwnMachines)):
        own = {
            name: field
            for name, field in model.model_fields.items()
            if name in model.__annotations__ or name not in shared
        }
        text += f"\n## {title}\n\n{_settings_table(own, has_variables=model is ClusterSpec)}"
    for title, section in SECTIONS.items():
        text += f"\n## {title}\n\n{_settings_table(section.model_fields, has_variables=False)}"
    return text


def _settings_table(fields: Mapping[str, FieldInfo], has_variables: bool) -> str:
    rows = (
        [
            format_code(name),
            *([format_code(f"LAB_{name.upper()}")] if has_variables else []),
            "" if field.default in (PydanticUndefined, None, "", [], {}, Addons()) else format_code(str(field.default)),
            field.description or "",
        ]
        for name, field in fields.items()
    )
    return format_table(("field", *(["variable of the lab"] if has_variables else []), "default", "meaning"), rows)
