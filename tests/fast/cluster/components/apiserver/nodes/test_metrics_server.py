"""The imports of the separate server for metrics.k8s.io."""

import subprocess
import sys

import yaml

from k8sfromscratch.components.apiserver.metrics_server import app
from k8sfromscratch.provisioning.paths import ROOT


def test_the_server_imports_no_package_that_the_image_lacks() -> None:
    missing = [name.rstrip("*") for name in yaml.safe_load((ROOT / "images/addons.yaml").read_text())["without"]]
    program = f"import sys; sys.modules.update(dict.fromkeys({missing})); import {app.__name__}"
    subprocess.run([sys.executable, "-c", program], check=True)
