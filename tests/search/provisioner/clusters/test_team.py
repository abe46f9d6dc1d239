"""Two control hosts and a CI job, each with an empty home folder and its own checkout, share a cluster of one machine."""

import json
import shutil
import subprocess
from copy import copy
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning.paths import CACHE_DIR
from tests.support.programs import clients
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.guides import Guide

PASSWORD = "hunter2-of-the-shop"
USERS = [
    {"name": "alice", "role": "admin"},
    {"name": "bob", "role": "admin"},
    {"name": "carol", "role": "edit", "namespaces": ["shop"]},
    {"name": "ci-plan", "role": "plan"},
]
SSH = {"user": "root", "key": "~/id_ed25519", "known_hosts": "~/known_hosts"}
ADDONS = {"ingress": False, "gateway_api": False, "service_sla": False, "load_balancer": False}


def move_in(cluster: Cluster, home: Path, *, has_ssh: bool = True) -> Cluster:
    """Returns the cluster as another computer has it, after `git clone`."""
    home.mkdir()
    person = copy(cluster)
    person.file = home / "checkout" / "cluster.yaml"
    person.kubeconfig = home / ".local/state/k8sfromscratch/clusters" / cluster.name / "admin.kubeconfig"
    kept = {name: value for name, value in cluster.environment.items() if not name.startswith(("KFS_", "XDG_"))}
    path = f"{clients.ensure().parent}:{kept['PATH']}"
    person.environment = kept | {"HOME": str(home), "KFS_CACHE_DIR": str(CACHE_DIR), "PATH": path}
    for file in (cluster.machines.key, cluster.machines.known_hosts) if has_ssh else ():
        shutil.copy(file, home)
    run(["git", "clone", str(home.with_name("origin")), str(person.file.parent)])
    return person


def git(person: Cluster, *words: str) -> str:
    identity = ("-c", "user.name=a", "-c", "user.email=a@example.org")
    return run(["git", *identity, *words], cwd=person.file.parent).stdout.strip()


def push(person: Cluster, price: int, *namespaces: str) -> str:
    """Commits the cluster file, and a shop with this price. Returns the commit."""
    objects = [
        {"kind": "ConfigMap", "metadata": {"name": "price"}, "data": {"price": str(price)}},
        {"kind": "Secret", "metadata": {"name": "login"}, "stringData": {"password": PASSWORD}},
        *({"kind": "Namespace", "metadata": {"name": name}} for name in namespaces),
    ]
    person.file.with_name("shop.yaml").write_text(yaml.safe_dump_all({"apiVersion": "v1", **item} for item in objects))
    git(person, "add", "cluster.yaml", "shop.yaml")
    git(person, "commit", f"--message=Sell for {price}")
    git(person, "push", "origin", "HEAD")
    return git(person, "rev-parse", "HEAD")


def read_history(person: Cluster) -> list[dict[str, Any]]:
    return json.loads(person.kfs("history", "--json").stdout)["deployments"]


def read_price(person: Cluster) -> int:
    return int(person.get("configmap", "price")["data"]["price"])


def list_writers(cluster: Cluster, resource: str, name: str) -> list[str]:
    """Returns the users that have changed an object according to the audit log, without repetitions."""
    lines = cluster.ssh("master-1", f'grep -F \'"name":"{name}"\' /var/log/kube-apiserver/audit.log').splitlines()
    names = [
        event.get("impersonatedUser", event["user"])["username"]
        for event in map(json.loads, lines)
        if event["verb"] in ("create", "patch", "update", "delete")
        and (event["objectRef"]["resource"], event["objectRef"].get("name")) == (resource, name)
        and "dryRun" not in event["requestURI"]
    ]
    return [name for index, name in enumerate(names) if names[index - 1 : index] != [name]]


def kubectl(kubeconfig: Path, *words: str, status: int = 0) -> str:
    done = run([str(clients.ensure()), f"--kubeconfig={kubeconfig}", *words], status=status)
    return done.stdout + done.stderr


def test_a_team_shares_a_cluster(clusters: Clusters, tmp_path: Path) -> None:
    guide = Guide("access.md", __file__)
    cluster = clusters.own(clusters.boot(), ssh=SSH, addons=ADDONS, users=USERS, manifests=["shop.yaml"])
    run(["git", "init", "--bare", str(tmp_path / "origin")])
    alice = move_in(cluster, tmp_path / "alice")
    alice.write()
    first = push(alice, 1)
    run(alice.build_command("apply"), cwd=alice.file.parent, env=alice.environment | {"KFS_USER": "alice"})
    bob = move_in(cluster, tmp_path / "bob")
    guide.follow(bob, "take-over")
    job = move_in(cluster, tmp_path / "job", has_ssh=False)
    job.kubeconfig = job.file.with_name("ci-plan.kubeconfig")
    job.kubeconfig.write_text(alice.kfs("kubeconfig", "--user", "ci-plan").stdout)
    guide.follow(alice, "--user carol")
    carol = alice.file.with_name("carol.kubeconfig")

    # Names and rights
    for name, file in {"alice": alice.kubeconfig, "bob": bob.kubeconfig, "carol": carol}.items():
        assert kubectl(file, "auth", "whoami", "--output=jsonpath={.status.userInfo.username}") == name
    kubectl(carol, "create", "configmap", "own")
    assert "Forbidden" in kubectl(carol, "get", "pods", "--namespace=default", status=1)
    assert "Forbidden" in kubectl(job.kubeconfig, "get", "secrets", "--namespace=kube-system", status=1)
    assert "[UNKNOWN_USER]" in alice.kfs("kubeconfig", "--user", "eve", status=2).stderr
    assert "No changes." in job.kfs("plan", "--kubeconfig", str(job.kubeconfig), "--exit-code").stdout

    # A reviewed plan: the job plans, and a control host applies.
    second = push(alice, 2, "new", "newer")
    git(job, "pull")
    planned = guide.follow(job, "--kubeconfig")
    assert "update ConfigMap/price in default" in planned and "create Namespace/new\n" in planned
    plan = job.file.with_name("plan.json")
    assert "[PLAN_OUTDATED]" in bob.kfs("apply", "--plan", str(plan), status=1).stderr  # its files are older
    alice.kfs("apply", "--plan", str(plan))
    assert read_price(alice) == 2 and not (tmp_path / "job/.local/state/k8sfromscratch/clusters").exists()

    # A stale checkout
    refusal = bob.kfs("apply", "--yes", status=1).stderr
    assert "[OUTDATED_FILE]" in refusal and second[:12] in refusal and "by alice" in refusal
    assert read_price(alice) == 2 and alice.get("namespace", "new")

    # Stale plans: after a change by hand, and after another deployment
    git(bob, "pull")
    third = push(bob, 3)
    bob.kfs("plan", "--prune", "--out", "stale.json")
    alice.kubectl("delete", "secret", "login")
    refusal = bob.kfs("apply", "--plan", "stale.json", status=1).stderr
    assert "[PLAN_OUTDATED]" in refusal and "create Secret/login in default" in refusal and read_price(alice) == 2
    applied = guide.follow(bob, "apply --plan").rpartition("Deployed version")[2]
    assert "delete Namespace/new," in applied and "delete Namespace/newer" in applied
    git(alice, "pull")
    assert "but the cluster has 3" in alice.kfs("apply", "--plan", str(plan), status=1).stderr

    # Two applies at once
    fourth = push(alice, 4)
    git(bob, "pull")
    running = {
        name: subprocess.Popen(
            person.build_command("apply"),
            cwd=person.file.parent,
            env=person.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        for name, person in {"alice": alice, "bob": bob}.items()
    }
    outputs = {name: process.communicate(timeout=600)[0] for name, process in running.items()}
    winner, loser = sorted(running, key=lambda name: running[name].returncode)
    assert running[winner].returncode == 0 and "[LOCKED]" in outputs[loser], outputs
    assert f" as {winner} " in outputs[loser] and read_price(alice) == 4

    # Colleagues leave.
    alice.write(users=[user for user in USERS if user["name"] not in ("bob", "carol")])
    fifth = push(alice, 5)
    done = alice.kfs("apply")
    assert "delete user bob, delete user carol" in done.stdout and "bob had the cluster's keys" in done.stderr
    for file in (bob.kubeconfig, carol):
        assert "You must be logged in" in kubectl(file, "get", "--raw=/api", status=1)
    assert "bob had the cluster's keys" in alice.kfs("check", status=1).stdout

    history = read_history(alice)
    expected = [("alice", first), ("alice", second), ("bob", third), (winner, fourth), ("alice", fifth)]
    assert [(entry["user"], entry["commit"]) for entry in history] == expected
    assert {(entry["result"], entry["is_dirty"]) for entry in history} == {("succeeded", False)}
    assert "delete Namespace/new" in guide.follow(alice, "history")
    assert "- delete user bob" in alice.kfs("history", "5").stdout
    assert list_writers(cluster, "configmaps", "price") == ["alice", "bob", "alice"]
    assert list_writers(cluster, "configmaps", "revoked-users") == ["alice"]
    assert list_writers(cluster, "clusterrolebindings", "kubeadm:cluster-admins") == ["alice"]
    assert PASSWORD not in plan.read_text() + cluster.ssh("master-1", "cat /etc/kubernetes/keys.json")

    alice.kfs("rotate", "--yes")
    alice.kfs("check")
    assert guide.remaining == []
