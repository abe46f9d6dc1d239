"""Runs a separate dockerd for tests, with its own containerd and cri-dockerd. It has the same interface as
`PrivateContainerd`.
"""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

from tests.support.runtimes.private_containerd import (
    CNI_PLUGINS,
    OTHER_HANDLER,
    PAUSE,
    START_TIMEOUT_S,
    PrivateContainerd,
)


class PrivateDocker(PrivateContainerd):
    """`restart` restarts all three processes, and the containers continue to run (`--live-restore`)."""

    def __init__(self) -> None:
        super().__init__()
        self.endpoint = f"unix://{self.base}/cri.sock"
        self._others: list[subprocess.Popen[bytes]] = []

    def load_image(self, archive: Path) -> None:
        self._docker("load", "--input", str(archive))

    def pin_image(self, reference: str) -> None:
        """Does nothing, because cri-dockerd pins all images that no registry provides."""

    def _docker(self, *words: str) -> None:
        subprocess.run(["docker", "--host", self._docker_endpoint, *words], check=True, capture_output=True)

    @property
    def _docker_endpoint(self) -> str:
        return f"unix://{self.base}/docker.sock"

    def _launch(self) -> None:
        super()._launch()
        limited = {
            "path": sys.executable,
            "runtimeArgs": ["-m", "k8sfromscratch.components.cri_dockerd.limited_runc"],
        }
        config = {"runtimes": {"limited": limited, OTHER_HANDLER: {"path": "runc"}}}
        (self.base / "daemon.json").write_text(json.dumps(config))
        self._start(
            "dockerd",
            f"--host={self._docker_endpoint}",
            f"--containerd={self.base}/containerd.sock",
            f"--data-root={self.base}/docker",
            f"--exec-root={self.base}/docker-state",
            f"--pidfile={self.base}/docker.pid",
            f"--config-file={self.base}/daemon.json",
            "--storage-driver=overlay2",
            "--exec-opt=native.cgroupdriver=cgroupfs",
            *("--bridge=none", "--iptables=false", "--ip-forward=false", "--live-restore"),
        )
        self._wait_for(self.base / "docker.sock")
        self._start(
            *(sys.executable, "-m", "k8sfromscratch.components.cri_dockerd"),
            f"--container-runtime-endpoint={self.endpoint}",
            f"--docker-endpoint={self._docker_endpoint}",
            f"--pod-infra-container-image={PAUSE}",
            f"--cni-conf-dir={self.base}/cni",
            f"--cni-bin-dir={CNI_PLUGINS}",
        )
        self._wait_for(self.base / "cri.sock")

    def _start(self, *command: str) -> None:
        environment = {**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}
        with (self.base / "log").open("ab") as output:
            self._others.append(subprocess.Popen(command, stdout=output, stderr=output, env=environment))

    def _wait_for(self, socket: Path) -> None:
        deadline = time.monotonic() + START_TIMEOUT_S
        while not socket.exists():
            if time.monotonic() > deadline or self._others[-1].poll() is not None:
                raise RuntimeError(f"{socket.name} was not created:\n{self.log[-2000:]}")
            time.sleep(0.05)

    def _end(self) -> None:
        for process in reversed(self._others):
            process.terminate()
            process.wait(timeout=START_TIMEOUT_S)
        self._others.clear()
        for name in ("docker.sock", "cri.sock"):
            (self.base / name).unlink(missing_ok=True)
        super()._end()
