"""The subcommands that need no machine, and the errors that come before any connection."""

import argparse
import json
import os
import pty
import subprocess
import sys
from pkgutil import resolve_name

import pytest
import yaml

from k8sfromscratch.cli.main import build_parser
from k8sfromscratch.command_options import drop_separator
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import subcommands
from k8sfromscratch.provisioning.errors import MissingTool
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.shell import require_programs
from tests.support.provisioner.commands.fixtures import User
from tests.support.provisioner.commands.subcommands import OWN, pretend_applied


def test_init_chooses_a_free_name_and_free_addresses_and_replaces_no_file(user: User) -> None:
    pretend_applied(user, "name: kfs\n", "kfs")
    assert Code.OUTPUT_PATH_UNUSABLE.name in user.kfs("init", status=1).stderr
    user.kfs("init", "--force", "--provider=libvirt", "--workers=1")
    written = yaml.safe_load((user.home / "cluster.yaml").read_text())
    assert written == {
        "name": "kfs2",
        "provider": "libvirt",
        "masters": 1,
        "workers": 1,
        "machine_cidr": "10.72.2.0/24",
        "pod_cidr": "10.244.0.0/15",
    }
    assert json.loads((user.home / "cluster.schema.json").read_text())["$defs"]


def test_a_file_from_init_has_addresses_for_500_nodes(user: User) -> None:
    user.kfs("init", "--masters=192.0.2.11")
    written = yaml.safe_load((user.home / "cluster.yaml").read_text())
    load_settings({"pod_cidr": written["pod_cidr"]}).check_room_for_nodes(500)


@pytest.mark.parametrize(("line", "kept"), [("", "10.244.0.0/16"), ("pod_cidr: 10.8.0.0/14", "10.8.0.0/14")])
def test_init_keeps_the_range_of_an_existing_cluster(user: User, line: str, kept: str) -> None:
    pretend_applied(user, f"name: shop\n{line}\n", "shop")
    user.kfs("init", "--force", "--name=shop", "--provider=libvirt")
    assert yaml.safe_load((user.home / "cluster.yaml").read_text())["pod_cidr"] == kept


def test_init_writes_no_invalid_file(user: User) -> None:
    assert "choose an odd number" in user.kfs("init", "--masters=192.0.2.1,192.0.2.2", status=2).stderr
    assert list(user.home.iterdir()) == []


@pytest.mark.parametrize(
    ("text", "words", "message"),
    [
        (None, [], Code.FILE_MISSING.name),
        (None, ["--name=../x"], Code.UNKNOWN_CLUSTER.name),
        ("name: ../x\n", [], "cluster.yaml:1: name: must be a text of lowercase letters"),
        ("\nprovider: xen\n", [], "cluster.yaml:2: provider: 'xen' is none of "),
        ("name: a\nworkers: two\n", [], "cluster.yaml:2: workers: Input should be a valid integer"),
        (OWN, ["--limit=w"], Code.UNKNOWN_MACHINE.name),
    ],
)
def test_invalid_input_changes_nothing(user: User, text: str | None, words: list[str], message: str) -> None:
    if text is not None:
        (user.home / "cluster.yaml").write_text(text)
    done = user.kfs("apply", "--json", *words, status=2)
    assert message in done.stderr and message in json.loads(done.stdout)["error"]
    assert not user.clusters.exists()


def test_another_provider_cannot_take_the_name_of_a_cluster(user: User) -> None:
    pretend_applied(user)
    (user.home / "cluster.yaml").write_text("name: mine\n")
    assert Code.IMMUTABLE_SETTING.name in user.kfs("apply", status=2).stderr


def test_a_second_file_with_the_name_of_a_cluster_needs_a_confirmation(user: User) -> None:
    pretend_applied(user)
    (user.home / "second.yaml").write_text(OWN.replace("192.0.2.1", "192.0.2.2"))
    said = user.kfs("apply", "--file=second.yaml", status=3).stderr
    assert f"was last applied from another file, {user.home / 'cluster.yaml'}" in said
    assert (user.clusters / "mine" / "cluster.yaml").read_text() == OWN


def test_list_shows_each_cluster_also_if_a_file_is_damaged(user: User) -> None:
    pretend_applied(user, "name: bad\n", "bad")
    (user.clusters / "bad" / "cluster.yaml").write_text("{")
    pretend_applied(user)
    bad, mine = json.loads(user.kfs("list", "--json").stdout)
    assert (bad["name"], bad["status"]) == ("bad", "damaged")
    assert [mine[key] for key in ("provider", "masters", "workers", "status")] == ["ssh", 1, 0, "unreachable"]
    assert mine["file"] == str(user.home / "cluster.yaml")


def test_a_damaged_kubeconfig_of_the_user_is_not_replaced(user: User) -> None:
    pretend_applied(user)
    (user.home / "config").write_text("users: [secret")
    user.environment["KUBECONFIG"] = "config"
    said = user.kfs("kubeconfig", "--merge", status=1).stderr
    assert Code.KUBECONFIG_UNUSABLE.name in said and "secret" not in said
    assert (user.home / "config").read_text() == "users: [secret"


def test_destroy_asks_about_the_machines_of_both_the_file_and_its_last_copy(user: User) -> None:
    pretend_applied(user, OWN + "workers: [{name: old, address: 192.0.2.2}]\n")
    (user.home / "cluster.yaml").write_text(OWN + "workers: [{name: new, address: 192.0.2.3}]\n")
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"\n")
        assert "cluster mine on m, new, old, with its keys" in user.kfs("destroy", stdin=terminal, status=3).stderr
    finally:
        os.close(keyboard)
        os.close(terminal)
    assert (user.clusters / "mine" / "admin.kubeconfig").exists()


def test_an_empty_name_does_not_select_the_file_in_the_directory(user: User) -> None:
    pretend_applied(user)
    for command in (("destroy", "--yes"), ("init",), ("restore", "backup.age"), ("snapshot", "restore", "first")):
        assert "--name: the name is empty" in user.kfs(*command, "--name=", status=2).stderr


def test_own_machines_cannot_be_stopped(user: User) -> None:
    pretend_applied(user)
    assert Code.WRONG_KIND_OF_CLUSTER.name in user.kfs("stop", status=1).stderr


def test_without_the_extra_the_help_works_and_a_subcommand_names_the_remedy() -> None:
    command = [sys.executable, "-S", "-m", "k8sfromscratch.cli", "cluster"]
    assert subprocess.run([*command, "apply", "--help"], cwd=ROOT, capture_output=True, check=False).returncode == 0
    done = subprocess.run([*command, "list"], cwd=ROOT, capture_output=True, text=True, check=False)
    remedy = f"uv pip install --python {sys.executable} 'k8sfromscratch[provisioner]'\n"  # -S also hides pip
    assert done.returncode == 1 and done.stderr.endswith(remedy)


@pytest.mark.parametrize("name", kubectl.GUIDES)
def test_a_missing_client_is_not_downloaded(name: kubectl.Program, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    with pytest.raises(MissingTool, match=f"^{name} is not on PATH: install it as https://"):
        kubectl.find(name)


def test_missing_programs_are_reported_with_their_packages() -> None:
    with pytest.raises(MissingTool, match=r"lacks no-a, no-b\. .*: sudo apt-get install one$"):
        require_programs({"no-a": "one", "sh": "dash", "no-b": "one"})


@pytest.mark.parametrize("own", [[], ["--name", "mine"], ["-fcluster.yaml"], ["--name=mine", "--"]])
@pytest.mark.parametrize("words", ["-n kube-system get pods", "--namespace=a apply -f b", "exec p -- ls -h"])
def test_kubectl_gets_all_words_after_our_options(own: list[str], words: str) -> None:
    arguments = build_parser(["cluster"]).parse_args(["cluster", "kubectl", *own, *words.split()])
    assert drop_separator(arguments.words) == words.split() and bool(arguments.name or arguments.file) == bool(own)


def test_each_subcommand_names_a_function_that_exists(monkeypatch: pytest.MonkeyPatch) -> None:
    """The names are texts, so no type checker finds a wrong one."""
    monkeypatch.setattr(subcommands, "resolve_name", lambda name: lambda _arguments: resolve_name(name))
    parsers = [build_parser(["cluster"])._actions[-1].choices["cluster"]]
    for parser in parsers:
        if groups := [action for action in parser._actions if isinstance(action, argparse._SubParsersAction)]:
            parsers += groups[0].choices.values()
        else:
            assert callable(parser.get_default("run_subcommand")(None)), parser.prog
    assert len(parsers) > 20
