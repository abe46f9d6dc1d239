"""Providers know their own traits, so that a new provider needs no change in other code."""

import ast
from pathlib import Path

from k8sfromscratch.provisioning.providers.traits import PROVIDERS

ROOT = Path(__file__).resolve().parents[2]


def test_only_providers_contain_the_names_of_providers() -> None:
    folders = (
        "k8sfromscratch/provisioning",
        "k8sfromscratch/tools",
        "k8sfromscratch/cli",
        "roles",
        "inventories",
    )
    providers = [
        ROOT / "k8sfromscratch/provisioning/providers" / name for name in (*PROVIDERS, "detection.py", "traits.py")
    ]
    files = [ROOT / "deploy.py", *(file for folder in folders for file in (ROOT / folder).rglob("*.py"))]
    found = [
        f"{file.relative_to(ROOT)}:{node.lineno}"
        for file in files
        if not any(file.is_relative_to(provider) for provider in providers)
        for node in ast.walk(ast.parse(file.read_text()))
        if isinstance(node, ast.Constant)
        and node.value in PROVIDERS
        # These are also the names of Python packages, and of container engines.
        and (
            node.value not in ("docker", "libvirt", "podman")
            or "provider" in file.read_text().splitlines()[node.lineno - 1].lower()
        )
    ]
    assert found == [], "add a trait to `Provider` or to `provisioning.providers.traits`, and read that"
