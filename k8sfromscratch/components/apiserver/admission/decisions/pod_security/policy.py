"""Parses the PodSecurity labels of a namespace, and selects the checks of their level and version.

    pod-security.kubernetes.io/enforce: restricted         The apiserver rejects pods that violate this level.
    pod-security.kubernetes.io/enforce-version: v1.29      The version of the standard. The default is `latest`.
    …/audit, …/warn                                        Violations are written to the audit log or returned to the client.

An invalid level means restricted for `enforce`, and privileged for the others.

Source: k8s.io/pod-security-admission/{api,policy}.
"""

import re
from collections.abc import Mapping

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.admission.decisions.pod_security.baseline import (
    BASELINE,
    Check,
    Finding,
    Subject,
    Versions,
)
from k8sfromscratch.components.apiserver.admission.decisions.pod_security.restricted import REPLACES, RESTRICTED

PREFIX = "pod-security.kubernetes.io/"
LEVELS = ("privileged", "baseline", "restricted")
LATEST = 10_000
"""A number that is higher than every minor version."""

_VERSION = re.compile(r"v1\.(0|[1-9][0-9]*)")


@record
class Standard:
    """A level and a version of the Pod Security Standards. `minor` is the number in v1.MINOR."""

    level: str = "privileged"
    minor: int = LATEST

    def __str__(self) -> str:
        return f"{self.level}:{'latest' if self.minor == LATEST else f'v1.{self.minor}'}"

    @property
    def strictness(self) -> int:
        return LEVELS.index(self.level)


@record
class Policy:
    enforce: Standard = Standard()
    audit: Standard = Standard()
    warn: Standard = Standard()


ALLOWS_ALL = Policy()


def parse_policy(labels: Mapping[str, str] | None) -> tuple[Policy, list[Cause]]:
    """Returns the policy and the causes of invalid labels. The policy is valid in both cases."""
    if not labels or not any(key.startswith(PREFIX) for key in labels):
        return ALLOWS_ALL, []
    causes: list[Cause] = []
    enforce, audit, warn = (_parse_standard(labels, mode, causes) for mode in ("enforce", "audit", "warn"))
    return Policy(enforce, audit, warn), causes


def _parse_standard(labels: Mapping[str, str], mode: str, causes: list[Cause]) -> Standard:
    level, minor = labels.get(PREFIX + mode, "privileged"), LATEST
    if level not in LEVELS:
        causes.append(_invalid(PREFIX + mode, level, f"must be one of {', '.join(LEVELS)}"))
        level = "restricted" if mode == "enforce" else "privileged"
    version = labels.get(f"{PREFIX}{mode}-version", "latest")
    if version != "latest":
        match = _VERSION.fullmatch(version)
        if match is None:
            causes.append(_invalid(f"{PREFIX}{mode}-version", version, 'must be "latest" or "v1.x"'))
        else:
            minor = min(int(match.group(1)), LATEST - 1)
    return Standard(level, minor)


def _invalid(label: str, value: str, reason: str) -> Cause:
    return Cause("FieldValueInvalid", f'Invalid value: "{value}": {reason}', f"metadata.labels[{label}]")


def evaluate(subject: Subject, standard: Standard) -> list[Finding]:
    """Returns the violations of a pod."""
    return [finding for check in list_checks(standard) if (finding := check(subject)) is not None]


def format_findings(findings: list[Finding]) -> str:
    return ", ".join(
        f"{finding.reason} ({finding.detail})" if finding.detail else finding.reason for finding in findings
    )


@cached()
def list_checks(standard: Standard) -> tuple[Check, ...]:
    if standard.level == "privileged":
        return ()
    stricter = {
        name: check
        for name, versions in RESTRICTED.items()
        if (check := _select_version(versions, standard.minor)) is not None
    }
    if standard.level == "baseline":
        stricter = {}
    replaced = {REPLACES[name] for name in stricter if name in REPLACES}
    basic = {
        name: check
        for name, versions in BASELINE.items()
        if name not in replaced and (check := _select_version(versions, standard.minor)) is not None
    }
    return (*basic.values(), *stricter.values())


def _select_version(versions: Versions, minor: int) -> Check | None:
    minors = [first for first in versions if first <= minor]
    return versions[max(minors)] if minors else None
