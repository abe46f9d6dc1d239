"""PodSecurity: checks pods against the Pod Security Standards that the labels of their namespace define.

    pod          rejected if it violates the level of `enforce`; a Warning header if it violates the level of `warn`; an
                 annotation in the audit log if it violates the level of `audit`
    workload     the same header and annotation if its pod template violates a level; never rejected
    namespace    rejected if its labels are invalid; if the level of `enforce` becomes stricter, a Warning header lists
                 the existing pods that violate it

Exemptions are not supported.

Source: k8s.io/pod-security-admission/admission.
"""

from collections.abc import Callable, Mapping

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, annotations_of, metadata_of, spec_of
from k8sfromscratch.api.registry import (
    CRON_JOBS,
    DAEMON_SETS,
    DEPLOYMENTS,
    JOBS,
    NAMESPACES,
    POD_TEMPLATES,
    PODS,
    REPLICA_SETS,
    REPLICATION_CONTROLLERS,
    STATEFUL_SETS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.admission.decisions.pod_security.baseline import Subject
from k8sfromscratch.components.apiserver.admission.decisions.pod_security.policy import (
    ALLOWS_ALL,
    PREFIX,
    Policy,
    Standard,
    evaluate,
    format_findings,
    parse_policy,
)
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

_PODS_CHECKED_MAX = 3000
"""The maximum number of existing pods that are checked if the labels of a namespace change, which limits the time."""

_IGNORED_SUBRESOURCES = frozenset({"exec", "attach", "binding", "eviction", "log", "portforward", "proxy", "status"})


def _read_template(obj: Object) -> Object | None:
    return spec_of(obj).get("template")


def _read_cron_job_template(obj: Object) -> Object | None:
    return _read_template(spec_of(obj).get("jobTemplate") or {})


TEMPLATES: Mapping[Resource, Callable[[Object], Object | None]] = {
    POD_TEMPLATES: lambda obj: obj.get("template"),
    CRON_JOBS: _read_cron_job_template,
    **dict.fromkeys(
        (REPLICATION_CONTROLLERS, REPLICA_SETS, DEPLOYMENTS, STATEFUL_SETS, DAEMON_SETS, JOBS), _read_template
    ),
}


class PodSecurity(Plugin):
    name = "PodSecurity"
    resources = (PODS, NAMESPACES, *TEMPLATES)
    is_thread_safe = True

    def validate(self, request: AdmissionRequest, view: View) -> None:
        obj = request.obj
        if obj is None or request.operation not in ("CREATE", "UPDATE"):
            return
        if request.resource == PODS:
            if request.subresource not in _IGNORED_SUBRESOURCES and (
                request.old is None or _is_significant(obj, request.old)
            ):
                self._validate_pod(request, obj, _find_policy(request, view))
        elif request.resource == NAMESPACES:
            if not request.subresource:
                self._validate_namespace(request, obj, view)
        elif request.resource in TEMPLATES and not request.subresource:
            template = TEMPLATES[request.resource](obj)
            if template is not None:
                subject, policy = _build_subject(template), _find_policy(request, view)
                _audit(request, subject, policy.audit)
                _warn(request, subject, policy.warn)

    @staticmethod
    def _validate_pod(request: AdmissionRequest, pod: Object, policy: Policy) -> None:
        if policy is ALLOWS_ALL:
            return
        subject = _build_subject(pod)
        request.audit_annotations[f"{PREFIX}enforce-policy"] = str(policy.enforce)
        _audit(request, subject, policy.audit)
        findings = evaluate(subject, policy.enforce)
        if findings:
            raise request.forbidden(f'violates PodSecurity "{policy.enforce}": {format_findings(findings)}')
        _warn(request, subject, policy.warn)

    @staticmethod
    def _validate_namespace(request: AdmissionRequest, namespace: Object, view: View) -> None:
        policy, causes = parse_policy(namespace["metadata"].get("labels"))
        before, old_causes = parse_policy(metadata_of(request.old or {}).get("labels"))
        if causes and (request.old is None or causes != old_causes):
            raise errors.invalid(NAMESPACES.kind, request.name, NAMESPACES.group, causes)
        new, old = policy.enforce, before.enforce
        if (
            request.old is None
            or new == old
            or new.level == "privileged"
            or (new.minor == old.minor and new.strictness <= old.strictness)
        ):
            return
        for text in _check_existing_pods(request.name, new, view):
            request.warn(text)


def _find_policy(request: AdmissionRequest, view: View) -> Policy:
    namespace = view.get(NAMESPACES, request.namespace)
    return parse_policy(metadata_of(namespace or {}).get("labels"))[0]


def _build_subject(pod: Object) -> Subject:
    return Subject(metadata_of(pod), spec_of(pod))


def _warn(request: AdmissionRequest, subject: Subject, standard: Standard) -> None:
    if violation := _describe_violation(subject, standard):
        request.warn(violation)


def _audit(request: AdmissionRequest, subject: Subject, standard: Standard) -> None:
    if violation := _describe_violation(subject, standard):
        request.audit_annotations[f"{PREFIX}audit-violations"] = violation


def _describe_violation(subject: Subject, standard: Standard) -> str:
    findings = evaluate(subject, standard)
    return f'would violate PodSecurity "{standard}": {format_findings(findings)}' if findings else ""


def _check_existing_pods(namespace: str, enforce: Standard, view: View) -> list[str]:
    pods = view.list(PODS, namespace)
    by_reason: dict[str, list[str]] = {}
    for pod in pods[:_PODS_CHECKED_MAX]:
        reasons = ", ".join(finding.reason for finding in evaluate(_build_subject(pod), enforce))
        if reasons:
            by_reason.setdefault(reasons, []).append(pod["metadata"]["name"])
    warnings = []
    if len(pods) > _PODS_CHECKED_MAX:
        warnings.append(
            f"new PodSecurity enforce level only checked against the first {_PODS_CHECKED_MAX} of {len(pods)} existing"
            " pods"
        )
    if by_reason:
        warnings.append(
            f'existing pods in namespace "{namespace}" violate the new PodSecurity enforce level "{enforce}"'
        )
    return warnings + sorted(f"{_format_names(names)}: {reasons}" for reasons, names in by_reason.items())


def _format_names(names: list[str]) -> str:
    """Formats the number of pods with the first name."""
    others = len(names) - 1
    if not others:
        return names[0]
    return f"{min(names)} (and {others} other pod{'' if others == 1 else 's'})"


def _is_significant(pod: Object, old: Object) -> bool:
    """Returns whether an update can cause a violation.

    It can change only images, the old annotations for seccomp, and ephemeral containers.
    """
    if _read_seccomp_annotations(pod) != _read_seccomp_annotations(old):
        return True
    for kind in ("containers", "initContainers", "ephemeralContainers"):
        before = {container["name"]: container.get("image") for container in old["spec"].get(kind) or ()}
        if any(
            before.get(container["name"], ...) != container.get("image") for container in pod["spec"].get(kind) or ()
        ):
            return True
    return False


def _read_seccomp_annotations(pod: Object) -> dict[str, str]:
    return {key: value for key, value in annotations_of(pod).items() if "seccomp.security.alpha.kubernetes.io/" in key}
