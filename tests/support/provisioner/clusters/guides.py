"""Runs the blocks of a guide that need a cluster, in the directory of the cluster's file."""

import os
import shlex
import sys
from pathlib import Path

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.docs_pages import blocks_of, missing_line
from tests.support.provisioner.clusters.fixtures import Cluster, run


class Guide:
    """The commands of a page that are marked for the test file `test`, and their outputs."""

    def __init__(self, name: str, test: str) -> None:
        self._blocks = list(blocks_of((ROOT / "docs/howto/clusters" / name).read_text()))
        self._test = str(Path(test).relative_to(ROOT))
        self.remaining = [block.text for block in self._blocks if block.value == self._test]

    def follow(self, cluster: Cluster, word: str, *, status: int = 0, answer: str = "", **variables: str) -> str:
        """Runs the only block that contains `word`, compares the output that follows it, and returns the output.

        With an `answer`, the block runs on a terminal, on which the reader types it.
        """
        (place,) = (at for at, block in enumerate(self._blocks) if block.value == self._test and word in block.text)
        commands = self._blocks[place].text
        path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        environment = cluster.environment | {"PATH": path, "PYINFRA_PROGRESS": "off", **variables}
        command = ["bash", "-euo", "pipefail", "-c", commands]
        if answer:
            command = ["script", "--quiet", "--return", f"--command={shlex.join(command)}", os.devnull]
        done = run(command, cwd=cluster.file.parent, env=environment, status=status, stdin=answer)
        printed = done.stdout + done.stderr
        assert "Traceback" not in printed, printed
        for block in self._blocks[place + 1 : place + 2]:
            assert not block.is_output or missing_line(block.text, printed) is None, printed
        self.remaining = [text for text in self.remaining if text != commands]
        return printed
