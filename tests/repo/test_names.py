"""Names state what they contain."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
VAGUE = {"said", "told", "made", "shown", "there", "here", "having", "thing", "me", "who", "look", "say"}


def test_the_provisioner_has_no_vague_names() -> None:
    folders = ("k8sfromscratch/provisioning", "roles")
    found = [
        f"{file.relative_to(ROOT)}:{node.lineno}: {name}"
        for file in (file for folder in folders for file in (ROOT / folder).rglob("*.py"))
        for node in ast.walk(ast.parse(file.read_text()))
        if isinstance(node, ast.Name | ast.FunctionDef)
        and (name := node.id if isinstance(node, ast.Name) else node.name).strip("_") in VAGUE
    ]
    assert found == [], "use the noun of the object, or the exact verb"


def test_only_the_public_class_is_named_cluster_and_none_record() -> None:
    found = [
        str(file.relative_to(ROOT))
        for file in (ROOT / "k8sfromscratch").rglob("*.py")
        if re.search(r"^class (Record|Cluster)\b", file.read_text(), re.MULTILINE)
    ]
    assert found == ["k8sfromscratch/embedded/python_api/context.py"]
