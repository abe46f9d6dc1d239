"""Generated pairs of concurrent edits give the same object as `kubectl edit`, or a visible conflict.

Each pair runs on two equal objects. The user's edit begins, the other client writes its change, and the user saves: once
in Chromium, and once with the real kubectl. `pytest -s` prints how many pairs had each outcome.
"""

import os
import random
import subprocess
from collections import Counter
from collections.abc import Callable
from copy import deepcopy
from pathlib import Path

import pytest
import yaml
from playwright.sync_api import Page, expect

from k8sfromscratch.api.objects import Object
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.console.edits import LARGE, button, define_things, editor, expect_notes
from tests.support.programs.console_page import go

SEED = 1
Change = Callable[[Object, random.Random], object]


def draw_word(draws: random.Random) -> str:
    """There are few words, so that both edits often use the same one."""
    return draws.choice(("a", "b", "c", "d", "e"))


def change_map(parent: Object, field: str, draws: random.Random) -> None:
    entries = parent.setdefault(field, {})
    if draws.random() < 0.3:
        entries.pop(draw_word(draws), None)
    else:
        entries[draw_word(draws)] = draw_word(draws)
    if not entries:
        del parent[field]


def change_list(items: list[Object], new: Object, draws: random.Random) -> None:
    """Moves or removes an item, or adds `new`, or updates the item with its name."""
    action, same = draws.random(), [item for item in items if item["name"] == new["name"]]
    if action < 0.3 and len(items) > 1:
        item = items.pop(draws.randrange(len(items)))
        if action < 0.1:
            items.insert(draws.randint(0, len(items)), item)
    elif same:
        same[0].update(new)
    else:
        items.insert(draws.randint(0, len(items)), new)


def pod_of(deployment: Object) -> Object:
    return deployment["spec"]["template"]["spec"]


def draw_container(deployment: Object, draws: random.Random) -> Object:
    return draws.choice(pod_of(deployment)["containers"])


def draw_variable(draws: random.Random) -> Object:
    return {"name": draw_word(draws), "value": draw_word(draws)}


def draw_port(draws: random.Random) -> Object:
    name = draw_word(draws)
    return {"name": name, "port": ord(name), "targetPort": draws.randint(1, 3)}


def change_labels(obj: Object, draws: random.Random) -> None:
    change_map(obj["metadata"], "labels", draws)


VARIABLES = [{"name": "a", "value": "1"}, {"name": "b", "value": "2"}]
CONTAINERS = [{"name": "a", "image": "nginx", "env": VARIABLES, "args": ["a"]}, {"name": "b", "image": "busybox"}]
TEMPLATE = {"metadata": {"labels": {"app": "pair"}}, "spec": {"containers": CONTAINERS}}
KINDS: dict[str, tuple[int, Object, list[Change]]] = {
    "apps/deployments": (
        120,
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "spec": {"paused": True, "selector": {"matchLabels": {"app": "pair"}}, "template": TEMPLATE},
        },
        [
            change_labels,
            lambda obj, draws: obj["spec"].update(replicas=draws.randint(0, 3)),
            lambda obj, draws: obj["spec"].update(strategy={"type": "Recreate"}),
            lambda obj, draws: draw_container(obj, draws).update(image=draw_word(draws)),
            lambda obj, draws: draw_container(obj, draws).setdefault("args", []).append(draw_word(draws)),
            lambda obj, draws: change_list(
                draw_container(obj, draws).setdefault("env", []), draw_variable(draws), draws
            ),
            lambda obj, draws: change_list(
                pod_of(obj)["containers"][0].setdefault("env", []), draw_variable(draws), draws
            ),
            lambda obj, draws: change_list(
                pod_of(obj)["containers"], {"name": draw_word(draws), "image": "new"}, draws
            ),
            lambda obj, draws: change_map(pod_of(obj), "nodeSelector", draws),
        ],
    ),
    "core/services": (
        40,
        {
            "apiVersion": "v1",
            "kind": "Service",
            "spec": {
                "clusterIP": "None",
                "selector": {"app": "pair"},
                "ports": [{"name": name, "port": ord(name)} for name in "ab"],
            },
        },
        [
            lambda obj, draws: change_list(obj["spec"]["ports"], draw_port(draws), draws),
            lambda obj, draws: change_map(obj["spec"], "selector", draws),
        ],
    ),
    "example.com/things": (
        40,
        {"apiVersion": "example.com/v1", "kind": "Thing", "spec": {"id": LARGE, "items": VARIABLES, "map": {"a": "1"}}},
        [
            change_labels,
            # No edit changes `id`, because kubectl rounds a changed large number.
            lambda obj, draws: obj["spec"].update(size=draws.randint(1, 3)),
            lambda obj, draws: change_list(obj["spec"]["items"], draw_variable(draws), draws),
            lambda obj, draws: change_map(obj["spec"], "map", draws),
        ],
    ),
}
"""For each type: the number of pairs, the object, and its possible changes."""


def apply_changes(obj: Object, changes: list[Change], seed: str) -> Object:
    """Applies at least one change with an effect. The same seed gives the same changes."""
    changed, draws = deepcopy(obj), random.Random(seed)
    while changed == obj or draws.random() < 0.4:
        draws.choice(changes)(changed, draws)
    return changed


def read_content(cluster: BlockingCluster, target: str) -> Object:
    obj = cluster.get(target)
    return {"labels": obj["metadata"].get("labels"), "spec": obj["spec"]}


def change_as_other_client(cluster: BlockingCluster, target: str, changes: list[Change], seed: str) -> None:
    changed = apply_changes(cluster.get(target), changes, seed)
    values = {"/spec": changed["spec"], "/metadata/labels": changed["metadata"].get("labels", {})}
    cluster.patch(
        target, [{"op": "add", "path": at, "value": value} for at, value in values.items()], patch_type="json"
    )


def edit_with_kubectl(cluster: BlockingCluster, target: str, script: Path, edit: Callable[[str], str]) -> None:
    """`script` is an editor that prints the name of its file, and waits for a line."""
    command = ["kubectl", f"--kubeconfig={cluster.kubeconfig}", "edit", target]
    environment = os.environ | {"KUBE_EDITOR": str(script)}
    with subprocess.Popen(
        command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        file = Path(process.stdout.readline().strip())
        file.write_text(edit(file.read_text()))
        process.communicate("\n")
    assert process.returncode == 0


def write_editor(folder: Path) -> Path:
    script = folder / "editor"
    script.write_text('#!/bin/sh\necho "$1"\nread -r line\n')
    script.chmod(0o755)
    return script


@pytest.mark.parametrize(
    ("place", "version", "kind", "field"),
    [("core/configmaps", "v1", "ConfigMap", "data"), ("example.com/things", "example.com/v1", "Thing", "spec")],
)
def test_nulls_give_kubectls_object_and_a_note(
    page: Page, cluster: BlockingCluster, tmp_path: Path, place: str, version: str, kind: str, field: str
) -> None:
    def edit(text: str) -> str:
        return yaml.safe_dump(yaml.safe_load(text) | {field: {"kept": "b", "old": None, "new": None}})

    define_things(cluster)
    for name in ("ours", "judged"):
        cluster.apply(
            {"apiVersion": version, "kind": kind, "metadata": {"name": name}, field: {"kept": "a", "old": "a"}}
        )
    go(page, f"/types/{place}/default/ours/yaml")
    editor(page).focus()
    editor(page).fill(edit(editor(page).input_value()))
    button(page, "Save").click()
    expect_notes(page, "Saved, but not all", f"{field}.new is not stored", f"{field}.old is not stored")
    edit_with_kubectl(cluster, f"{kind.lower()}/judged", write_editor(tmp_path), edit)
    assert cluster.get(f"{kind.lower()}/ours")[field] == cluster.get(f"{kind.lower()}/judged")[field]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("place", KINDS)
def test_concurrent_edits_give_kubectls_object_or_a_conflict(
    page: Page, cluster: BlockingCluster, tmp_path: Path, place: str
) -> None:
    define_things(cluster)
    page.reload()
    count, content, changes = KINDS[place]
    script = write_editor(tmp_path)
    outcomes = Counter[str]()
    for number in range(count):
        ours, judged = (f"{place.partition('/')[2]}/{name}-{number}" for name in ("console", "kubectl"))
        for target in (ours, judged):
            cluster.apply(content | {"metadata": {"name": target.partition("/")[2], "labels": {"a": "1"}}})

        def edit(target: str, text: str, seed: str = f"{SEED} {number}") -> str:
            change_as_other_client(cluster, target, changes, f"{seed} other")
            return yaml.safe_dump(apply_changes(yaml.safe_load(text), changes, f"{seed} user"))

        go(page, f"/types/{place}/default/console-{number}/yaml")
        editor(page).focus()
        editor(page).fill(edit(ours, editor(page).input_value()))
        before = read_content(cluster, ours)
        button(page, "Save").click()
        outcome = page.get_by_text("Saved.").or_(page.get_by_role("alert"))
        expect(outcome).to_be_visible()
        if page.get_by_role("alert", name="Conflicts").is_visible():
            assert read_content(cluster, ours) == before, f"pair {number}"
            outcomes["conflict"] += 1
        else:
            # An item that the user removes and adds again gets its defaults back.
            notes = page.get_by_role("alert").get_by_role("listitem").all_inner_texts()
            assert all("is not removed" in note for note in notes), f"pair {number}"
            edit_with_kubectl(cluster, judged, script, lambda text, target=judged: edit(target, text))
            assert read_content(cluster, ours) == read_content(cluster, judged), f"pair {number}"
            outcomes["same object"] += 1
            outcomes["of these with a note"] += bool(notes)
    print(f"{place}: {dict(outcomes)}")
    assert outcomes["same object"] > outcomes["conflict"] > 0
