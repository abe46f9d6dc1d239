"""`kfs connect` and `kfs intercept` in a lab, without root, in a namespace with the Pod Security level `restricted`.

Ann has the role `edit`, and Bob the role `admin`. Clients reach the Service `web` through a node port.
"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.docs_pages import blocks_of, missing_line
from tests.support.programs import clients
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.waiting import wait_until

EXAMPLE = ROOT / "examples" / "local_development"
GUIDE = list(blocks_of((ROOT / "docs/howto/workloads/local_development.md").read_text()))
WITHOUT_ROOT = ("unshare", "--map-user=1000", "--map-group=1000")
POD, PROGRAM = "The pod answers\n", "Welcome to shop. Tea costs 3\n"
RETURN_S = 15
"""The promise of the guide."""
OWNED = "jobs,pods,services,configmaps,serviceaccounts,roles,rolebindings,networkpolicies"
ONLY_FROM_PRICES = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {}
  ingress: [{from: [{podSelector: {matchLabels: {app: prices}}}], ports: [{port: http}]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: prices}
spec:
  podSelector: {matchLabels: {app: prices}}
  policyTypes: [Egress]
  egress: [{to: [{podSelector: {matchLabels: {app: web}}}]}, {ports: [{port: 53, protocol: UDP}]}]
"""


class Shop:
    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self.cluster, self.directory = cluster, directory
        self.address = ("", 0)

    def kubectl(self, *words: str, **options: Any) -> str:
        return self.cluster.kubectl("--namespace=shop", *words, **options)

    def add_user(self, user: str, role: str) -> None:
        self.kubectl("create", "serviceaccount", user)
        self.kubectl("create", "rolebinding", user, f"--clusterrole={role}", f"--serviceaccount=shop:{user}")
        config = yaml.safe_load(self.cluster.kubeconfig.read_text())
        config["users"][0]["user"] = {"token": self.kubectl("create", "token", user, "--duration=2h").strip()}
        config["contexts"][0]["context"]["namespace"] = "shop"
        (self.directory / user).write_text(yaml.safe_dump(config))

    def build_options(self, user: str) -> dict[str, Any]:
        path = os.pathsep.join((str(Path(sys.executable).parent), str(clients.ensure().parent), os.environ["PATH"]))
        return {"cwd": EXAMPLE, "env": {**os.environ, "PATH": path, "KUBECONFIG": str(self.directory / user)}}

    def run(self, script: str, status: int = 0) -> str:
        done = run([*WITHOUT_ROOT, "bash", "-euc", script], status=status, timeout_s=300, **self.build_options("ann"))
        assert "Traceback" not in done.stderr, done.stderr
        return done.stdout + done.stderr

    def follow(self, words: str) -> None:
        """Runs the block of the guide with these words, and compares its output."""
        commands, output = find_block(words)
        printed = self.run(commands)
        assert missing_line(output, printed) is None, printed

    @contextmanager
    def start(self, user: str, command: str) -> Iterator[tuple[subprocess.Popen[bytes], Callable[[], str]]]:
        """Yields the process, and a function that returns its output so far."""
        log = self.directory / f"{user}.log"
        words = [*WITHOUT_ROOT, "bash", "-c", f"exec {command}"]
        with (
            log.open("wb") as file,
            subprocess.Popen(
                words, stdin=subprocess.DEVNULL, stdout=file, stderr=file, **self.build_options(user)
            ) as kfs,
        ):
            try:
                wait_until(lambda: " sends " in log.read_text() or kfs.poll() is not None)
                assert kfs.poll() is None, log.read_text()
                yield kfs, log.read_text
            finally:
                kfs.kill()
                print(log.read_text())
        assert "Traceback" not in log.read_text()

    def ask(self, developer: str = "", timeout_s: float = 20) -> str:
        try:
            with closing(HTTPConnection(*self.address, timeout=timeout_s)) as connection:
                return ask(connection, developer)
        except (OSError, HTTPException) as error:
            return repr(error)

    def is_restored(self) -> bool:
        return self.cluster.get("--namespace=shop", "service/web")["spec"]["selector"] == {"app": "web"}

    def wait_until_clean(self) -> None:
        wait_until(lambda: not self.kubectl("get", OWNED, "--selector=k8sfromscratch.io/agent", "--output=name"))
        service = self.kubectl("get", "service/web", "--output=yaml", "--show-managed-fields")
        assert self.is_restored()
        assert "intercept" not in service


def ask(connection: HTTPConnection, developer: str) -> str:
    connection.request("GET", "/", headers={"X-Dev": developer} if developer else {})
    return connection.getresponse().read().decode()


def find_block(words: str) -> tuple[str, str]:
    """Returns the first commands of the guide that contain these words, and their output."""
    place = next(at for at, block in enumerate(GUIDE) if block.language == "sh" and words in block.text)
    return GUIDE[place].text, "".join(block.text for block in GUIDE[place + 1 : place + 2] if block.is_output)


@pytest.fixture(scope="module")
def shop(clusters: Clusters, needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory) -> Shop:
    needs("curl", "unshare")
    cluster = clusters.lab()
    if not cluster.kubeconfig.exists():
        cluster.apply()
    cluster.kubectl("delete", "namespace", "shop", "--ignore-not-found")
    cluster.kubectl("create", "namespace", "shop")
    cluster.kubectl("label", "namespace", "shop", "pod-security.kubernetes.io/enforce=restricted")
    shop = Shop(cluster, tmp_path_factory.mktemp("users"))
    shop.add_user("ann", "edit")
    shop.add_user("bob", "admin")
    shop.run(f"cd {ROOT}\n{find_block('kubectl apply')[0]}")
    shop.kubectl("patch", "service/web", '--patch={"spec": {"type": "NodePort"}}')
    node = cluster.get("node/master-1")["status"]["addresses"][0]["address"]
    shop.address = node, cluster.get("--namespace=shop", "service/web")["spec"]["ports"][0]["nodePort"]
    wait_until(lambda: shop.ask() == POD)
    return shop


def test_a_local_program_reaches_services_and_pods(shop: Shop) -> None:
    shop.follow("kfs connect -- curl")
    shop.follow("kfs connect --proxy")
    pod = shop.kubectl("get", "pods", "--selector=app=web", "--output=jsonpath={.items[0].status.podIP}")
    script = f"id -u; curl -sS http://{pod}:8080 http://web.shop.svc.cluster.local; exit 7"
    assert shop.run(f"kfs connect -- sh -c '{script}'", status=7).startswith(f"1000\n{POD}{POD}")
    shop.wait_until_clean()


@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "vanished"])
@pytest.mark.parametrize("user", ["bob", "ann"])
def test_the_program_answers_for_the_service_and_the_pods_after_its_sudden_end(shop: Shop, user: str, end: int) -> None:
    command, output = find_block("--port 8080")
    with shop.start(user, command) as (kfs, read_log):
        assert missing_line(output, read_log()) is None
        assert ("the agent may not change" in read_log()) == (user == "ann")
        wait_until(lambda: shop.ask() == PROGRAM)
        shop.follow("wget -q -O - http://web")
        kfs.send_signal(end)
        ended_s = time.monotonic()
        wait_until(lambda: shop.ask(timeout_s=1) == POD, RETURN_S - 1)
        print(f"the pods answer after {time.monotonic() - ended_s:.1f} s")
        if user == "bob":
            wait_until(shop.is_restored)
    if user == "ann":
        assert not shop.is_restored()
        shop.follow("--restore")
    shop.wait_until_clean()


def test_developers_share_a_service_during_a_rolling_update(shop: Shop) -> None:
    second = "kfs intercept web --port 8082 --header X-Dev=bob -- env POD_NAMESPACE=Bob python3 web.py 8082"
    answers = {"ann": PROGRAM, "bob": PROGRAM.replace("shop", "Bob"), "": POD, "anna": POD}
    with shop.start("ann", find_block("x-dev=ann")[0]) as (ann, read_log), shop.start("bob", second) as (bob, _):
        wait_until(lambda: {name: shop.ask(name) for name in answers} == answers)
        shop.follow('"x-dev: ann"')
        refusal = shop.run("kfs intercept web --port 8083 --header x-dev=bob -- true", status=1)
        assert "receives these requests already" in refusal
        shop.kubectl("rollout", "restart", "deployment/web")
        shop.kubectl("rollout", "status", "deployment/web")
        requests = read_log().count("GET /")
        with closing(HTTPConnection(*shop.address, timeout=20)) as connection:
            for name in ["ann", "bob", "ann", "", "anna"] * 3:
                assert ask(connection, name) == answers[name]
        assert read_log().count("GET /") == requests + 6

        bob.terminate()
        assert bob.wait(60) == 128 + signal.SIGTERM
        assert (shop.ask("ann"), shop.ask("bob")) == (PROGRAM, POD)
        ann.terminate()
        ann.wait(60)
        assert shop.is_restored()
    shop.wait_until_clean()


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("apply", f"--filename={EXAMPLE / 'shop.yaml'}"), "has restored the selector"),
        (("apply", "--server-side", "--field-manager=helm", f"--filename={EXAMPLE / 'shop.yaml'}"), "has restored"),
        (("delete", "pods", "--selector=k8sfromscratch.io/agent"), "lost the connection to the agent"),
    ],
    ids=["apply", "server-side apply", "eviction"],
)
def test_the_intercept_ends_with_a_message_after(shop: Shop, words: tuple[str, ...], message: str) -> None:
    with shop.start("ann", find_block("--port 8080")[0]) as (kfs, read_log):
        shop.kubectl(*words)
        assert kfs.wait(120) == 1
        assert message in read_log()
    shop.wait_until_clean()
    wait_until(lambda: shop.ask() == POD)


def test_network_policies_apply_to_the_agent(shop: Shop) -> None:
    def ask_from_prices() -> str:
        return shop.kubectl(
            "exec", "deployment/prices", "--", "wget", "-qO-", "-T3", "http://web/greeting", status=None
        )

    shop.kubectl("apply", "--filename=-", stdin=ONLY_FROM_PRICES)
    try:
        with shop.start("ann", "kfs intercept web --port 8080 -- python3 -m http.server -d /etc/web 8080") as (
            kfs,
            log,
        ):
            assert "connections that are already open stay with the pods" in log()
            wait_until(lambda: ask_from_prices() == "Welcome")
            assert "timed out" in shop.kubectl(
                "exec", "deployment/web", "--", "sh", "-c", "wget -T2 web 2>&1", status=1
            )
            kfs.terminate()
            kfs.wait(60)
    finally:
        shop.kubectl("delete", "networkpolicy/web", "networkpolicy/prices")
    shop.wait_until_clean()
