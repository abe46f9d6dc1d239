"""Runs a real kubectl in tests: each installed release, commands that continue to run, and direct API requests.

kubectl = Kubectl(kubeconfig, home)
kubectl("get", "pods")                       returns the output; the command must succeed
kubectl.fails("get", "pod", "none")          returns the error output; the command must fail
with kubectl.start("get", "pods", "-w") as watch:
    watch.line()                             returns the next line of the output
kubectl.object("deployment", "web")          reads an object with a direct request
"""

import contextlib
import json
import os
import re
import shutil
import ssl
import subprocess
import urllib.request
from base64 import b64decode
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from queue import Empty, Queue
from threading import Thread
from typing import IO, Any

import yaml

from k8sfromscratch.api.registry import RESOURCES
from tests.support.programs.clients import RELEASE, release_path

LINE_TIMEOUT_S = 60


def find_releases(wanted: str = os.environ.get("KFS_KUBECTL", RELEASE)) -> dict[str, Path]:
    """Returns release → program, the oldest first. `wanted` is like `1.34,1.37`; `all` selects the installed releases.

    If a machine has several releases, they are next to the kubectl on PATH, or in the lab's cache. The file of a wanted
    release may be missing; `clients.ensure_release` provides it.
    """
    folders = [release_path(RELEASE).parent]
    if found := shutil.which("kubectl"):
        folders.append(Path(found).resolve().parent)
    present = {f"1.{path.suffix[1:]}": path for folder in folders for path in folder.glob("kubectl.1.*")}
    chosen = present if wanted == "all" else {name: present.get(name, release_path(name)) for name in wanted.split(",")}
    return dict(sorted(chosen.items(), key=lambda item: int(item[0].partition(".")[2])))


RELEASES = find_releases()


class RunningKubectl:
    """A kubectl that continues to run. Its output can be read line by line."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process
        self._lines: dict[str, Queue[str | None]] = {}
        self._threads = [self._follow("out", process.stdout), self._follow("err", process.stderr)]

    def _follow(self, name: str, stream: IO[str] | None) -> Thread:
        assert stream is not None
        lines: Queue[str | None] = Queue()
        self._lines[name] = lines

        def follow() -> None:
            for line in stream:
                lines.put(line)
            lines.put(None)

        thread = Thread(target=follow, daemon=True)
        thread.start()
        return thread

    def line(self, of: str = "out", timeout_s: float = LINE_TIMEOUT_S) -> str:
        """Returns the next line of the standard output, or of the error output (`err`). Returns "" at the end."""
        try:
            line = self._lines[of].get(timeout=timeout_s)
        except Empty:
            raise AssertionError(f"kubectl printed nothing on {of} within {timeout_s:g} s") from None
        if line is None:
            self._lines[of].put(None)
        return line or ""

    def until(self, wanted: str, of: str = "out") -> str:
        """Returns the output up to and including the first line that contains `wanted`."""
        said = ""
        while line := self.line(of):
            said += line
            if wanted in line:
                return said
        raise AssertionError(
            f"kubectl ended without printing {wanted!r}; output: {said!r}; errors: {self.rest('err')!r}"
        )

    def rest(self, of: str = "out") -> str:
        return "".join(iter(lambda: self.line(of), ""))

    def send(self, text: str, *, last: bool = False) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(text)
        self.process.stdin.flush()
        if last:
            self.process.stdin.close()

    def ends(self, timeout_s: float = LINE_TIMEOUT_S) -> int:
        """Waits for the end of the process. Returns its exit code."""
        return self.process.wait(timeout_s)

    def close(self) -> None:
        if self.process.poll() is None:
            self.process.terminate()
        try:
            self.process.wait(5)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        for thread in self._threads:
            thread.join()
        for stream in (self.process.stdin, self.process.stdout, self.process.stderr):
            if stream is not None:
                with contextlib.suppress(BrokenPipeError):
                    stream.close()


def ask(
    kubeconfig: Path,
    path: str,
    body: dict[str, Any] | None = None,
    method: str | None = None,
    accept: str = "application/json",
) -> Any:
    """Sends a GET, or a POST if there is a body, or the given method. This is twenty times as fast as running
    kubectl.
    """
    config = yaml.safe_load(kubeconfig.read_text())
    server = config["clusters"][0]["cluster"]
    context = ssl.create_default_context(cadata=b64decode(server["certificate-authority-data"]).decode())
    headers = {
        "Content-Type": "application/json",
        "Accept": accept,
        "Authorization": f"Bearer {config['users'][0]['user']['token']}",
    }
    request = urllib.request.Request(
        server["server"] + path, None if body is None else json.dumps(body).encode(), headers, method=method
    )
    with urllib.request.urlopen(request, context=context, timeout=LINE_TIMEOUT_S) as answer:
        return json.load(answer)


@dataclass
class Kubectl:
    """A kubectl with a default namespace. If `namespace` is empty, commands can use --all-namespaces."""

    kubeconfig: Path
    home: Path
    namespace: str = "default"
    release: str = list(RELEASES)[-1]
    timeout_s: float = 60
    environment: dict[str, str] = field(default_factory=dict)

    def command(self, *words: str) -> list[str]:
        namespace = ("--namespace", self.namespace) if self.namespace else ()
        return [str(RELEASES[self.release]), "--kubeconfig", str(self.kubeconfig), *namespace, *words]

    def _environment(self) -> dict[str, str]:
        return {**os.environ, "HOME": str(self.home), **self.environment}

    def run(self, *words: str, text: str | None = None) -> subprocess.CompletedProcess[str]:
        given = {"stdin": subprocess.DEVNULL} if text is None else {"input": text}
        return subprocess.run(
            self.command(*words),
            capture_output=True,
            text=True,
            timeout=self.timeout_s,
            env=self._environment(),
            check=False,
            **given,
        )

    def __call__(self, *words: str, text: str | None = None) -> str:
        """Runs a command that must succeed. Returns its output."""
        done = self.run(*words, text=text)
        assert done.returncode == 0, f"kubectl {' '.join(words)}: {done.stderr}{done.stdout}"
        return done.stdout

    def fails(self, *words: str, text: str | None = None) -> str:
        """Runs a command that must fail. Returns its error output."""
        done = self.run(*words, text=text)
        assert done.returncode != 0, f"kubectl {' '.join(words)} succeeded: {done.stdout}"
        return done.stderr

    def json(self, *words: str) -> Any:
        return json.loads(self(*words, "-o", "json"))

    def ask(self, path: str, body: dict[str, Any] | None = None, **options: Any) -> Any:
        return ask(self.kubeconfig, path, body, **options)

    def object(self, kind: str, name: str) -> dict[str, Any]:
        """Reads an object without kubectl, for tests that check what a kubectl release has written."""
        resource = next(one for one in RESOURCES if kind in (one.singular, one.plural, *one.short_names))
        found: dict[str, Any] = self.ask(resource.path(self.namespace, name))
        return found

    def table(self, *words: str) -> list[list[str]]:
        """Returns the table that `get` prints, including its header. Columns are separated by two or more spaces."""
        return [re.split(r" {2,}", line.rstrip()) for line in self(*words).splitlines()]

    @contextlib.contextmanager
    def start(self, *words: str) -> Iterator[RunningKubectl]:
        pipe = subprocess.PIPE
        going = RunningKubectl(
            subprocess.Popen(
                self.command(*words), stdin=pipe, stdout=pipe, stderr=pipe, text=True, env=self._environment()
            )
        )
        try:
            yield going
        finally:
            going.close()

    def watch(self, kind: str, name: str, *words: str) -> contextlib.AbstractContextManager[RunningKubectl]:
        """Watches one object as a list. `get KIND NAME --watch` loses a change between its GET and its watch."""
        return self.start("get", kind, f"--field-selector=metadata.name={name}", "--watch", *words)

    def minor(self) -> int:
        """Returns the minor version: 37 for kubectl 1.37."""
        return int(self.release.partition(".")[2])

    def wait_until_untainted(self, node: str) -> None:
        """A controller removes the taints of a node some time after the node is ready or uncordoned."""
        with self.watch("node", node, "--no-headers", "-o", "custom-columns=:.spec.taints") as taints:
            taints.until("<none>")

    def but(self, **changes: Any) -> "Kubectl":
        return replace(self, **changes)

    def edit(self, *words: str, script: str) -> subprocess.CompletedProcess[str]:
        """Runs `kubectl edit` with `sed -i SCRIPT` as the editor."""
        editor = self.home / "editor.sh"
        editor.write_text('#!/bin/sh\nsed -i "$EDITS" "$1"\n')
        editor.chmod(0o755)
        return self.but(environment={"KUBE_EDITOR": str(editor), "EDITS": script}).run("edit", *words)
