"""The directories of the control host from which all deployments read."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
"""The project's checkout. A deployment only works in a checkout, because it deploys the code in it."""

CACHE_DIR = Path(os.environ.get("KFS_CACHE_DIR", ROOT / ".cache"))
"""Directory of everything that can be built again: node image, wheels, and container images. Names contain a hash of
the sources.
"""

STATE_DIR = Path(
    os.environ.get("KFS_STATE_DIR")
    or Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state") / "k8sfromscratch"
).absolute()
CLUSTERS_DIR = STATE_DIR / "clusters"
"""Contains a directory for each cluster, with its keys and its kubeconfig."""
