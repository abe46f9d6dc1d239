"""Runs a separate cri-native for tests. It has the same interface as `PrivateContainerd`."""

import os
import subprocess
import sys
import time
from pathlib import Path

from k8sfromscratch.native_runtime.images import ImageStore
from k8sfromscratch.node_interfaces.cri.cdi_files import CDI_DIRECTORIES
from tests.support.runtimes.private_containerd import CNI_PLUGINS, PAUSE, START_TIMEOUT_S, PrivateContainerd


class PrivateNative(PrivateContainerd):
    """`restart` restarts the server, and the containers continue to run."""

    other_handler = "native"
    keeps_exit_codes = True

    def start(self) -> None:
        super().start()
        self.pin_image(PAUSE)

    def load_image(self, archive: Path) -> None:
        self._store.load_archive(archive, is_pinned=False)

    def pin_image(self, reference: str) -> None:
        self._store.pin(reference)

    @property
    def _store(self) -> ImageStore:
        return ImageStore(self.base / "native")

    def _launch(self) -> None:
        command = (
            *(sys.executable, "-m", "k8sfromscratch.components.cri_native"),
            f"--container-runtime-endpoint={self.endpoint}",
            f"--root-dir={self.base}/native",
            f"--cni-conf-dir={self.base}/cni",
            f"--cni-bin-dir={CNI_PLUGINS}",
            f"--cdi-spec-dirs={CDI_DIRECTORIES[-1]},{self.base}/cdi",
        )
        environment = {**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}
        with (self.base / "log").open("ab") as output:
            self._process = subprocess.Popen(command, stdout=output, stderr=output, env=environment)
        deadline = time.monotonic() + START_TIMEOUT_S
        while not (self.base / "containerd.sock").exists():
            if time.monotonic() > deadline or self._process.poll() is not None:
                raise RuntimeError(f"cri-native did not start:\n{self.log[-2000:]}")
            time.sleep(0.05)
