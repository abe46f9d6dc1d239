"""Labels, taints and flags of single nodes.

A master applies the labels, so a deployment with `--limit` needs one to change them. These rules apply to
`masters_run_pods`:

- When a master gets or loses the taint, its kubelet restarts, and its pods keep running.
- Without the setting, a master that has run pods gets the taint only when it has no local volumes, because their pods
  can run nowhere else. With `false`, it gets the taint at once, and these pods need a toleration to start again.
- If a user removes the taint with kubectl, it does not return.
"""

from collections.abc import Mapping, Sequence
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field

from k8sfromscratch.api.names import check_label_value, check_qualified_name
from k8sfromscratch.provisioning.model.sections.containerd import ContainerdConfig
from k8sfromscratch.provisioning.model.sections.flags import ComponentFlags
from k8sfromscratch.provisioning.model.sections.programs import Programs
from k8sfromscratch.provisioning.model.sections.section import FROM_COMMAS, FROM_YAML

MASTER_ROLE = "node-role.kubernetes.io/control-plane"
RESERVED_LABELS = (MASTER_ROLE, "kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch")
"""The deployment or the kubelet sets them."""


def _check_pair(what: str, key: str, value: str) -> None:
    if problems := check_qualified_name(key):
        raise ValueError(f"the key of the {what} {key!r} is invalid: {problems[0]}")
    if problems := check_label_value(value):
        raise ValueError(f"the value {value!r} of the {what} {key} is invalid: {problems[0]}")


def _check_labels(labels: Mapping[str, str]) -> Mapping[str, str]:
    for key, value in labels.items():
        _check_pair("label", key, value)
        if key in RESERVED_LABELS:
            raise ValueError(f"the label {key} cannot be set, because the cluster sets it")
    return labels


def parse_taints(texts: Sequence[str]) -> list[dict[str, str]]:
    """Returns the API's taints for texts such as `gpu=true:NoSchedule`. Of those with the same key and effect, the last
    one counts. Raises ValueError.
    """
    if not texts:
        return []
    from k8sfromscratch.components.kubelet.config import parse_taint  # few clusters have taints

    return list({(taint["key"], taint["effect"]): taint for taint in map(parse_taint, texts)}.values())


def format_taint(taint: Mapping[str, str]) -> str:
    return f"{taint['key']}={taint.get('value', '')}".removesuffix("=") + f":{taint['effect']}"


def _read_taint(value: Any) -> Any:
    """Converts a taint in the API's form to its text."""
    if not isinstance(value, dict):
        return value
    if not {"key", "effect"} <= value.keys() <= {"key", "value", "effect"}:
        raise ValueError("a taint has the fields key, value and effect, or is a text such as gpu=true:NoSchedule")
    if not all(isinstance(text, str) for text in value.values()):
        raise ValueError("the fields of a taint are texts: put numbers, true and false in quotes")
    return format_taint(value)


def _check_taint(text: str) -> str:
    (taint,) = parse_taints([text])
    _check_pair("taint", taint["key"], taint.get("value", ""))
    return text


Taint = Annotated[
    str, BeforeValidator(_read_taint, json_schema_input_type=str | dict[str, str]), AfterValidator(_check_taint)
]
Taints = Annotated[list[Taint], FROM_COMMAS]
Labels = Annotated[dict[str, str], FROM_YAML, AfterValidator(_check_labels)]


class NodeSettings(ComponentFlags):
    """Settings of one node. They override those of all nodes."""

    labels: Labels = Field({}, description="labels of the node")
    taints: Taints = Field([], description="taints of the node, such as `gpu=true:NoSchedule`")
    programs: Programs = Field({}, description="upstream's programs that replace our components on this node")
    containerd_config: ContainerdConfig = Field("", description="more TOML for containerd on this node")
