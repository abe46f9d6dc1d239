"""Output of the preflight's two scripts on the machines of a lab: `ReadInstallation` and `ReadMachineFacts`.

Commit e59b4d1d installed the cluster with one master and two workers. `installation-fresh.txt` is from a machine before
its first deployment. The files `installation-three-*` are from a later lab that has grown to three masters.
Only the network of the machines was changed, to 192.0.2.0/24.
"""

from pathlib import Path


def read_lines(name: str) -> list[str]:
    return Path(__file__).with_name(f"{name}.txt").read_text().splitlines()
