"""Alertmanager runs from the files of its image with our configuration, and sends to real servers on this host."""

import json
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, cast

import pytest

from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.waiting import Clock, wait_until
from k8sfromscratch.provisioning.artifacts.debian import open_archive
from k8sfromscratch.provisioning.artifacts.images import RECIPES, build_base, load_recipe
from k8sfromscratch.provisioning.check import alert_delivery
from k8sfromscratch.provisioning.cluster.alerts import build_files
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from tests.support.programs.alert_receivers import PASSWORD, TOKEN, serve_receivers
from tests.support.programs.ports import free_port

RECIPE = load_recipe(RECIPES / "optional" / "alertmanager.yaml")
WAIT_S = 30


class Container:
    """Runs programs in the image, and answers the two requests of `alert_delivery` for a pod."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.log = root / "log"
        self.address = f"127.0.0.1:{free_port()}"
        tree, _ = build_base(RECIPE, open_archive(RECIPE.debian, "amd64"))
        subprocess.run(["tar", "-x", "-C", root], input=tree.pack(), check=True)
        (root / "etc/alertmanager").mkdir()

    def build_command(self, *words: str) -> list[str]:
        variables = [f"{name}={value}" for name, value in RECIPE.env.items()]
        return ["chroot", str(self.root), "/usr/bin/busybox", "env", "-i", *variables, *words]

    def configure(self, settings: ClusterSettings) -> None:
        for name, text in build_files(settings).items():
            (self.root / "etc/alertmanager" / name).write_text(text)
        self.execute("", ["amtool", "check-config", "/etc/alertmanager/alertmanager.yml"])

    def execute(self, _pod: str, command: Sequence[str], _container: str = "") -> str:
        done = subprocess.run(self.build_command(*command), capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def request_text(self, *_: str) -> str:
        return self.log.read_text()

    def send(self, name: str, summary: str, **labels: str) -> None:
        """The alert is older than `group_wait`, so Alertmanager sends it at once."""
        alert = {
            "labels": {"alertname": name, "cluster": "shop", **labels},
            "annotations": {"summary": summary, "next": "kfs cluster check"},
            "startsAt": "2020-01-02T03:04:05Z",
        }
        request = ["--header", "Content-Type: application/json", "--post-data", json.dumps([alert])]
        self.execute("", [*alert_delivery.WGET, *request, f"http://{self.address}/api/v2/alerts"])


def test_alerts_reach_the_receivers(
    needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    needs(root=True)
    container = Container(tmp_path)
    monkeypatch.setattr(alert_delivery, "URL", f"http://{container.address}")
    others: list[dict[str, Any]] = [
        {"alerts": {"webhook": "https://a:b%@example.org/{x}?y=1"}, "http_proxy": "http://u:p@proxy.example.org:3128"},
        {"alerts": {"mail": {"server": "[2001:db8::1]:465", "sender": "a@b", "to": "c@d, e+f@g.org"}}},
    ]
    for values in others:
        container.configure(ClusterSettings.model_validate(values))
    flags = ["--config.file=/etc/alertmanager/alertmanager.yml", "--storage.path=/alertmanager"]
    flags += [f"--web.listen-address={container.address}", "--cluster.listen-address="]
    command = container.build_command(*RECIPE.entrypoint, *flags, "--enable-feature=receiver-name-in-metrics")
    with serve_receivers("127.0.0.1", tmp_path) as receivers, container.log.open("w") as log:
        settings = ClusterSettings.model_validate({"alerts": receivers.setting})
        container.configure(settings)
        channels = alert_delivery.list_channels(settings.alerts)
        with subprocess.Popen(command, stderr=log) as process:
            try:
                assert wait_until(lambda: "Listening on" in container.request_text(), WAIT_S, 0.05)
                container.send("NodeDown", "The machine a does not respond", node="a")
                container.send("Heartbeat", "")
                assert wait_until(lambda: len(receivers.calls) == 2 and receivers.mails, WAIT_S, 0.05)
                assert [body["commonLabels"]["alertname"] for body in receivers.list_messages()] == ["NodeDown"]
                assert len(receivers.list_messages("heartbeat")) == 1
                (mail,) = receivers.mails
                assert mail["Subject"] == "[shop] The machine a does not respond"
                assert mail["To"] == "ops@example.org, boss@example.org"
                assert "next: kfs cluster check" in mail.get_body(("plain",)).get_content()

                api = cast(Api, container)
                assert alert_delivery.deliver(api, "", channels, "shop", Clock()) == []
                assert receivers.list_messages()[1]["commonLabels"]["alertname"] == "TestAlert"
                assert len(receivers.mails) == len(receivers.list_messages("heartbeat")) == 2

                receivers.is_refusing = True
                monkeypatch.setattr(alert_delivery, "DELIVERY_S", 0)
                assert len(alert_delivery.deliver(api, "", channels, "shop", Clock())) == 3

                def list_causes() -> list[str]:
                    findings = alert_delivery.judge_failures(channels, container.request_text())
                    return [finding.cause.partition(" (")[2][:-1] for finding in findings]

                assert wait_until(lambda: "no response" not in list_causes(), WAIT_S, 0.05), container.request_text()
                webhook, refusal, heartbeat = list_causes()
                assert webhook == heartbeat == "unexpected status code 503"
                assert "535" in refusal and PASSWORD not in container.request_text()
                assert TOKEN not in container.execute("", [*alert_delivery.WGET, f"{alert_delivery.URL}/api/v2/status"])
            finally:
                process.kill()
