"""The flags and files that the roles install on a master, for tests and benchmarks that run without machines.

master = install_master(folder)         the roles run against a model; their files are then below `folder`
master.argv("kube-apiserver", secure_port=1234)
"""

import re
import shlex
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.roles import control_plane, pki
from tests.support.deploys.run import build_hosts, cluster_data, run_role

_PATH = re.compile(r"^/(?=etc/|var/)")


@dataclass(frozen=True)
class Master:
    root: Path

    @property
    def ca_file(self) -> Path:
        return self.root / "etc/kubernetes/pki/ca.crt"

    def argv(self, service: str, **changes: object) -> list[str]:
        """Returns the flags in the unit of a service. `changes` set flags; None removes one."""
        unit = (self.root / f"etc/systemd/system/{service}.service").read_text().replace("\\\n", " ")
        command = next(line for line in unit.splitlines() if line.startswith("ExecStart="))
        pairs = [word[2:].partition("=")[::2] for word in shlex.split(command) if word.startswith("--")]
        changed = {name.replace("_", "-"): value for name, value in changes.items()}
        kept = [(name, _PATH.sub(f"{self.root}/", value)) for name, value in pairs if name not in changed]
        return [f"--{name}={value}" for name, value in (*kept, *changed.items()) if value is not None]

    def apiserver_argv(self, etcd_url: str, port: int, tokens: Path) -> list[str]:
        """Returns the flags for an apiserver on loopback, with static tokens and an etcd without TLS."""
        return self.argv(
            "kube-apiserver",
            etcd_servers=etcd_url,
            **dict.fromkeys(("etcd_cafile", "etcd_certfile", "etcd_keyfile")),
            bind_address="127.0.0.1",
            secure_port=port,
            token_auth_file=tokens,
        )


def install_master(root: Path) -> Master:
    """Writes the files of a master with the default settings, and with one unit for each part of the control plane."""
    (machine,) = build_hosts(cluster_data(root), workers=0)
    run_role(pki.pki, machine)
    run_role(control_plane.control_plane, machine)
    for path, content in machine.files.items():
        file = root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content)
    (root / "var/log/kube-apiserver").mkdir(parents=True, exist_ok=True)
    return Master(root)
