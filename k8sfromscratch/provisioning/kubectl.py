"""Finds the user's kubectl and helm. Only the setting `manifests` and `kfs cluster kubectl` need them."""

import shutil
from pathlib import Path
from typing import Literal

from k8sfromscratch.provisioning.errors import MissingTool

Program = Literal["kubectl", "helm"]
GUIDES = {"kubectl": "https://kubernetes.io/docs/tasks/tools/", "helm": "https://helm.sh/docs/intro/install/"}


def find(name: Program = "kubectl") -> Path:
    """Returns the program on PATH. Raises MissingTool."""
    if found := shutil.which(name):
        return Path(found)
    raise MissingTool(f"{name} is not on PATH: install it as {GUIDES[name]} describes")
