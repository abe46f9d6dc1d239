"""Named clusters of `kfs up`, in the background and in the subcommands of `kfs cluster`."""

import asyncio
import json
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.embedded.keys import kubeconfig_text
from k8sfromscratch.provisioning.codes import Code
from tests.support.provisioner.commands.fixtures import User
from tests.support.provisioner.commands.subcommands import OTHER, pretend_applied


@pytest.fixture(autouse=True)
def end_processes(user: User) -> Iterator[None]:
    yield
    for lock in user.clusters.glob("*/process.lock"):
        user.kfs("stop", f"--name={lock.parent.name}")


def list_config_maps(kubeconfig: Path, *created: str) -> set[str]:
    async def ask() -> set[str]:
        client = Client(transport_for(load_kubeconfig(kubeconfig)))
        try:
            for name in created:
                await client.create(CONFIG_MAPS, {"metadata": {"name": name}}, namespace="default")
            return {item["metadata"]["name"] for item in (await client.list(CONFIG_MAPS, "default"))["items"]}
        finally:
            await client.close()

    return asyncio.run(ask())


def read_states(user: User) -> dict[str, tuple[str, int]]:
    return {each["name"]: (each["status"], each["workers"]) for each in json.loads(user.kfs("list", "--json").stdout)}


def test_a_cluster_runs_in_the_background_until_it_is_destroyed(user: User) -> None:
    merged = user.home / ".kube/config"
    merged.parent.mkdir()
    merged.write_text(yaml.safe_dump(OTHER))
    assert "is kfs-shop" in user.run("up", "--name=shop", "--detach", "--merge", "--nodes=2").stdout
    assert "kept" in list_config_maps(merged, "kept")
    assert Code.COMMAND_RUNNING.name in user.run("up", "--name=shop", status=1).stderr
    assert Code.WRONG_KIND_OF_CLUSTER.name in user.kfs("rotate", "--name=shop", status=2).stderr
    (user.home / "cluster.yaml").write_text("name: shop\n")
    assert Code.WRONG_KIND_OF_CLUSTER.name in user.kfs("destroy", "--yes", status=2).stderr
    assert Code.WRONG_KIND_OF_CLUSTER.name in user.kfs("stop", "--name=shop", "node-1", status=2).stderr
    assert read_states(user) == {"shop": ("running", 2)}

    port = int(load_kubeconfig(merged).server.rpartition(":")[2])
    user.kfs("stop", "--name=shop")
    assert read_states(user) == {"shop": ("stopped", 2)}
    assert "--runtime=simulated" in user.run("up", "--name=shop", "--runtime=native", status=2).stderr
    (user.home / "uvloop.py").write_text("raise SystemExit('a module of the working directory was imported')")
    with socket.socket() as taken:
        with suppress(OSError):  # another test has taken it
            taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            taken.bind(("127.0.0.1", port))
            taken.listen()
        user.run("cluster", "start", "--name=shop")
    assert "kept" in list_config_maps(merged), "the user's kubeconfig has the new port"

    user.kfs("destroy", "--name=shop", "--yes")
    assert list(user.clusters.iterdir()) == []
    assert yaml.safe_load(merged.read_text())["contexts"] == OTHER["contexts"]


def test_a_merge_does_not_change_the_exported_kubeconfig_of_another_cluster(user: User) -> None:
    pretend_applied(user)
    exported = user.clusters / "first" / "admin.kubeconfig"
    exported.with_name("pki").mkdir(parents=True)
    exported.write_text(yaml.safe_dump(OTHER))
    user.environment["KUBECONFIG"] = str(exported)
    merged = (user.home / ".kube/config").resolve()
    assert f"export KUBECONFIG={merged}" in user.kfs("kubeconfig", "--merge").stdout
    assert yaml.safe_load(exported.read_text()) == OTHER
    assert yaml.safe_load(merged.read_text())["current-context"] == "kfs-mine"


def test_a_failed_start_in_the_background_is_reported_and_leaves_nothing(user: User) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        done = user.run("up", "--detach", f"--port={taken.getsockname()[1]}", status=1)
    assert "the cluster cannot start" in done.stderr and list(user.clusters.iterdir()) == []


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--name=../x"], Code.INVALID_ARGUMENTS.name),
        (["--name=mine"], Code.NAME_TAKEN.name),
        (["--detach", "--data-dir=data"], "replace --data-dir with --name"),
    ],
)
def test_invalid_names_are_refused(user: User, words: list[str], message: str) -> None:
    pretend_applied(user)
    assert message in user.run("up", *words, status=2).stderr


def test_the_kubeconfigs_of_two_clusters_have_no_name_in_common() -> None:
    first, second = (yaml.safe_load(kubeconfig_text("https://127.0.0.1:1", ca, "t", "")) for ca in (b"one", b"other"))
    assert all(first[listed][0]["name"] != second[listed][0]["name"] for listed in ("clusters", "users", "contexts"))
