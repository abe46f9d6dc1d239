"""promtool judges the default alerts. It comes from the release of Debian whose Prometheus the cluster runs."""

import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning.artifacts.debian import SUITE, open_archive
from k8sfromscratch.provisioning.cluster.alerts import render_rules
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.provisioning.model.settings import ClusterSettings

CASES = yaml.safe_load(Path(__file__).with_name("rule_cases.yaml").read_text())


def build_test(case: dict[str, Any], *, shares_disk: bool) -> dict[str, Any]:
    """Converts a case to promtool's format. `firing` has all alerts except the heartbeat at some times."""
    series = CASES["healthy"] | case["series"]
    test = {
        "name": case["name"],
        "interval": "10s",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {
                "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
                "eval_time": time,
                "exp_samples": [
                    {"labels": f'{{alertname="{name}"}}', "value": 1}
                    for name in names + ["Heartbeat"] * (not case.get("without_heartbeat"))
                ],
            }
            for time, names in case.get("firing", {}).items()
        ],
    }
    if alert := case.get("alert"):
        wanted = {"exp_labels": alert["labels"], "exp_annotations": {key: alert[key] for key in ("summary", "next")}}
        alerts = [] if shares_disk and case.get("is_silent_on_shared_disk") else [wanted]
        test["alert_rule_test"] = [{"alertname": alert["name"], "eval_time": alert["at"], "exp_alerts": alerts}]
    return test


def test_each_rule_fires_when_it_should(needs: Callable[..., None], tmp_path: Path) -> None:
    needs(root=True)
    files = open_archive(SUITE, "amd64").extract(["promtool"]).select(["usr/bin/promtool", "usr/lib*", "lib*"])
    subprocess.run(["tar", "-x", "-C", tmp_path], input=files.pack(), check=True)
    (tmp_path / "tmp").mkdir()

    def promtool(*words: str) -> None:
        done = subprocess.run(["chroot", tmp_path, "/usr/bin/promtool", *words], capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr

    (tmp_path / "prometheus.yml").write_text(
        render("prometheus.yml.j2", interval_s=15, has_kube_proxy=True, alerts_cluster="no")
    )
    promtool("check", "config", "--syntax-only", "prometheus.yml")
    for shares_disk in (True, False):
        rules = render_rules(ClusterSettings(), shares_disk=shares_disk)
        (tmp_path / "rules.yml").write_text(rules)
        promtool("check", "rules", "--lint-fatal", "rules.yml")
        cases = [case for case in CASES["cases"] if not shares_disk or "Filling" in str(case)]
        tests = [build_test(case, shares_disk=shares_disk) for case in cases]
        order = {"group_eval_order": ["kfs-machines", "kfs-cluster"], "evaluation_interval": "10s"}
        (tmp_path / "tests.yml").write_text(yaml.safe_dump({"rule_files": ["rules.yml"], **order, "tests": tests}))
        promtool("test", "rules", "tests.yml")
    names = {rule["alert"] for group in yaml.safe_load(rules)["groups"] for rule in group["rules"] if "alert" in rule}
    assert names == {case["alert"]["name"] for case in cases if "alert" in case}
