"""The roles of add-ons use only verbs that the cluster's apiserver knows."""

from pathlib import Path

from k8sfromscratch.machine_tool.api import read_manifests
from k8sfromscratch.roles.addons import addons
from tests.support.deploys.run import build_hosts, cluster_data, run_role

STANDARD_VERBS = {"get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"}


def test_roles_have_only_standard_verbs_with_upstreams_apiserver(tmp_path: Path) -> None:
    (program := tmp_path / "program").touch(0o755)
    settings = {"control_plane": "separate", "programs": {"kube-apiserver": str(program)}}
    (master,) = build_hosts(cluster_data(tmp_path) | settings, workers=0)
    run_role(addons, master)
    texts = [content for path, content in master.files.items() if "/manifests.d/" in path]
    rules = [rule for text in texts for manifest in read_manifests(text) for rule in manifest.get("rules", ())]
    assert {verb for rule in rules for verb in rule["verbs"]} <= STANDARD_VERBS
    assert [rule["verbs"] for rule in rules if "secrets" in rule.get("resources", ())] == [["get", "list", "watch"]]
