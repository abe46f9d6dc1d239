"""Runs the role alone on this machine, with the data that the project's roles would set."""

import subprocess
import sys
from pathlib import Path


def test_the_banner_names_the_node(tmp_path: Path) -> None:
    data = {"node_name": "worker-1", "cluster_name": "shop", "banner_file": tmp_path / "motd"}
    options = [f"--data={name}={value}" for name, value in data.items()]
    command = [sys.executable, "-m", "pyinfra", "@local", "roles.banner.banner", "--yes", *options]
    subprocess.run(command, cwd=Path(__file__).parent, check=True)
    assert (tmp_path / "motd").read_text() == "Node worker-1 of the cluster shop. Ask the platform team.\n"
