"""Decides from Alertmanager's counters and its log whether the receivers have accepted a test alert."""

import re
from collections.abc import Iterator, Mapping

from k8sfromscratch.api.pods.problems import shorten
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding

Channel = tuple[str, str]
"""The name of a receiver in Alertmanager's configuration, and `webhook` or `email`."""


def count_accepted(metrics: str, channel: Channel) -> int:
    """Returns the number of messages that the other side has accepted. `metrics` has Prometheus's text format."""
    labels = f'{{integration="{channel[1]}",receiver_name="{channel[0]}"}}'
    values = dict(line.rpartition(" ")[::2] for line in metrics.splitlines())
    sent, failed = (
        float(values.get(f"alertmanager_notification_{name}_total{labels}", 0))
        for name in ("requests", "requests_failed")
    )
    return int(sent - failed)


def judge_failures(channels: Mapping[str, Channel], log: str) -> Iterator[Finding]:
    """`channels` have not accepted the alert. Their keys are the fields of the setting."""
    for field, channel in channels.items():
        cause = f"alerts.{field} has not accepted the test alert ({_find_error(log, channel)})"
        yield Finding("alerts", "", cause, f"repair the receiver, or correct the file and {APPLY}", is_isolated=True)


def _find_error(log: str, channel: Channel) -> str:
    """Drops the body of a response, because servers repeat the secret path in it."""
    receiver, integration = map(re.escape, channel)
    retried = rf" receiver={receiver} integration={integration}\[0\] .*? err="
    canceled = rf'[" ]{receiver}/{integration}\[0\]: notify retry canceled [\w ]*: '
    errors = re.findall(rf'(?m)(?:{retried}|{canceled})"?(.*?)(?=; [\w-]+/\w+\[0\]: |"?$)', log)
    if not errors:
        return "no response"
    return shorten(re.sub(r"(unexpected status code \d+).*", r"\1", errors[-1].replace('\\"', '"')))
