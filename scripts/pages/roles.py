"""Describes the pyinfra roles, procedures and tasks from their docstrings."""

import inspect

from k8sfromscratch import deploy, tasks
from k8sfromscratch.provisioning.cluster.deployment import Procedure
from k8sfromscratch.provisioning.model.host_data import HostData
from scripts.pages.markdown import escape, format_code, format_table


def build_roles() -> str:
    """The derived host data, and the roles, procedures and tasks with their docstrings."""
    derived = [
        [format_code(name), field.description] for name, field in HostData.model_fields.items() if field.description
    ]
    text = "## Data that the roles find out\n\n" + format_table(("data", "default"), derived) + "\n## Roles\n\n"
    for name, role in vars(deploy).items():
        if hasattr(role, "deploy_name"):
            text += f"### {name}\n\n`from {role.__module__} import {name}`\n\n{inspect.getdoc(role)}\n\n"
    steps = [
        [format_code(name), escape(each.title.rpartition(" | ")[2])]
        for name, each in vars(deploy).items()
        if isinstance(each, Procedure)
    ]
    text += "## Procedures\n\n" + format_table(("procedure", "step"), steps) + "\n## Tasks\n\n"
    for name, task in inspect.getmembers(tasks, inspect.isfunction):
        if task.__module__ == tasks.__name__ and not name.startswith("_"):
            arguments = "".join(f" {each}=…" for each in inspect.signature(task).parameters)
            text += (
                f"### {name}\n\n`pyinfra INVENTORY {tasks.__name__}.{name}{arguments}`\n\n{inspect.getdoc(task)}\n\n"
            )
    return text
