"""Helpers that several tests share. Subject: preflight, requirements."""

from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path

from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts, parse_facts
from k8sfromscratch.provisioning.preflight.requirements import Requirements, find_unmet_requirements
from k8sfromscratch.provisioning.system import SYSCTLS

WANTED = Requirements(
    frozenset({"masters", "workers"}),
    ("192.0.2.11",),
    {"pod_cidr": [ip_network("10.244.0.0/16")], "service_cidr": [ip_network("10.96.0.0/16")]},
    SYSCTLS,
)


NOW_S = 1_700_000_000.0
GOOD = replace(parse_facts(Path(__file__).with_name("machine-facts.txt").read_text().splitlines()), clock_s=NOW_S + 1)


def judged(facts: MachineFacts, wanted: Requirements = WANTED) -> list[str]:
    return find_unmet_requirements(facts, wanted, (NOW_S, NOW_S + 2))
