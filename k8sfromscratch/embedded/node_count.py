"""Stores the number of simulated nodes in a cluster's data directory, so that a restart loses no node and no pod."""

from pathlib import Path

from k8sfromscratch.linux.durable_files import replace_file

FILE = "nodes"


def read_node_count(data_dir: Path) -> int:
    """Returns the number of nodes of the cluster's previous start, or 1 if there was none."""
    try:
        return int((data_dir / FILE).read_text())
    except (FileNotFoundError, ValueError):
        return 1


def write_node_count(data_dir: Path, count: int) -> None:
    replace_file(data_dir / FILE, f"{count}\n".encode())
