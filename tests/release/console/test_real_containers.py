"""Logs and the terminal with real containers, in `kfs up --runtime native`.

The cluster, the console and Chromium share a network namespace, so that the host's network stays unchanged.
"""

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator

import pytest
from playwright.sync_api import Page, expect

from k8sfromscratch.linux.network_namespaces import entered
from k8sfromscratch.native_runtime.images import ImageStore
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, write_archive
from tests.support.programs.console_page import go, open_page, run_chromium, run_console
from tests.support.programs.kfs_process import Up, kfs_up
from tests.support.runtimes.busybox_image import make_busybox_layer

RUN = r"""
echo >>/state/runs; run=$(wc -l </state/runs)
printf '\033[32mrun %s\033[0m begins\n' $run
until rm /state/stop 2>/dev/null; do sleep 0.1; done
echo run $run fails; exit 1
"""
"""Counts its runs, and fails when the test asks for it."""


@pytest.fixture(scope="module")
def network(needs: Callable[..., None]) -> Iterator[None]:
    """Programs that the tests start run in a new network namespace."""
    needs("unshare", "kubectl", "nft", "iptables", "busybox", "chromium", root=True)
    script = "ip link set lo up; echo ready; exec cat"
    with subprocess.Popen(
        ["unshare", "--net", "sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as holder:
        holder.stdout.readline()
        with entered(f"/proc/{holder.pid}/ns/net"):
            yield


@pytest.fixture(scope="module")
def up(network: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Up]:
    home = tmp_path_factory.mktemp("native")
    write_archive(home / "image.tar", "docker.io/library/box:1", [make_busybox_layer(home)], ImageConfig())
    ImageStore(home / "root").load_archive(home / "image.tar")
    with kfs_up(home, "--runtime=native", f"--root={home}/root") as running:
        running.run("kubectl", "wait", "--for=create", "serviceaccount/default", "--timeout=60s")
        yield running


@pytest.fixture
def page(up: Up) -> Iterator[Page]:
    with (
        run_console(up.kubeconfig) as console,
        run_chromium(shutil.which("chromium")) as browser,
        open_page(browser, console) as opened,
    ):
        yield opened


def start_pod(up: Up, name: str) -> None:
    """The second container is the default one."""
    mounts = [{"name": "state", "mountPath": "/state"}]
    containers = [
        {"name": "proxy", "image": "box:1", "command": ["sleep", "1000"]},
        {"name": "app", "image": "box:1", "command": ["sh", "-c", RUN], "volumeMounts": mounts},
    ]
    metadata = {"name": name, "annotations": {"kubectl.kubernetes.io/default-container": "app"}}
    spec = {
        "containers": containers,
        "volumes": [{"name": "state", "emptyDir": {}}],
        "terminationGracePeriodSeconds": 1,
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    up.run("kubectl", "create", "--filename=-", stdin=json.dumps(pod))
    up.run("kubectl", "wait", "--for=condition=Ready", f"pod/{name}", "--timeout=60s")


def test_the_log_shows_the_new_run_and_the_previous_one(page: Page, up: Up) -> None:
    start_pod(up, "restarting")
    go(page, "/types/core/pods/default/restarting/logs")
    log = page.get_by_label("Log", exact=True)
    expect(log).to_have_text("run 1 begins\n")
    up.result("kubectl", "exec", "restarting", "--", "touch", "/state/stop")  # the container can end first
    expect(log).to_have_text("run 2 begins\n")
    expect(page.get_by_role("status")).to_have_text("following (restarts: 1)")
    page.get_by_label("Before the last restart").check()
    expect(log).to_have_text("run 1 begins\nrun 1 fails\n")


def test_the_shell_is_interactive(page: Page, up: Up) -> None:
    start_pod(up, "shell")
    go(page, "/types/core/pods/default/shell/terminal")
    expect(page.get_by_text("connected", exact=True)).to_be_visible()
    screen = page.locator(".xterm-rows")
    page.keyboard.type("ls /state; read name; echo hello $name\nann\n")
    expect(screen).to_contain_text("hello ann")
    expect(screen).to_contain_text("runs")  # only the default container has this file

    page.keyboard.type("sh -c 'echo asleep $((1 + 1)); exec sleep 1000'\n")
    expect(screen).to_contain_text("asleep 2")
    page.keyboard.press("Control+c")
    expect(screen).to_contain_text("^C")
    page.keyboard.type("echo interrupted $?\n")
    expect(screen).to_contain_text("interrupted 130")

    page.keyboard.type(
        'old=$(stty size); echo measured $((1 + 1)); while [ "$old" = "$(stty size)" ]; do sleep 0.1; done\n'
    )
    expect(screen).to_contain_text("measured 2")
    page.set_viewport_size({"width": 900, "height": 700})
    page.keyboard.type("echo resized $(stty size)\n")
    expect(screen).to_contain_text(re.compile(r"resized \d+ \d+"))
    page.keyboard.type("exit 3\n")
    expect(page.get_by_text("exit code 3")).to_be_visible()
