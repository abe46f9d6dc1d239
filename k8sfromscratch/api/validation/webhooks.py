"""Validates webhook configurations, and the parts that CustomResourceDefinitions and admission policies also have.

URLs must use https and contain no user, query or fragment.

Source: pkg/apis/admissionregistration/validation, apiserver/pkg/util/webhook/validation.go.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.urls import urlsplit
from k8sfromscratch.api.validation.field import (
    check_enum,
    check_optional_enum,
    check_string,
    find_duplicates,
    invalid,
    iterate_items,
    required,
    too_many,
)
from k8sfromscratch.api.validation.selectors import validate_label_selector

_URL_FORM = "desired format: https://host[:port]/path"
_REVIEW_VERSIONS = ("v1", "v1beta1")
_CONDITIONS_MAX = 64


def validate_webhook_configuration(obj: Object) -> list[Cause]:
    causes: list[Cause] = []
    for at, webhook in iterate_items(obj, "webhooks", ""):
        causes += _validate_webhook(webhook, at)
    return causes + find_duplicates(
        (f"{at}.name", webhook.get("name", "")) for at, webhook in iterate_items(obj, "webhooks", "")
    )


def _validate_webhook(webhook: Object, at: str) -> list[Cause]:
    name, timeout_s = webhook.get("name", ""), webhook.get("timeoutSeconds", 10)
    causes = _validate_domain_name(name, f"{at}.name")
    for rule_at, rule in iterate_items(webhook, "rules", at):
        causes += validate_rule(rule, rule_at)
    causes += check_optional_enum(f"{at}.failurePolicy", webhook.get("failurePolicy"), ("Fail", "Ignore"))
    causes += check_optional_enum(f"{at}.matchPolicy", webhook.get("matchPolicy"), ("Equivalent", "Exact"))
    causes += check_optional_enum(f"{at}.reinvocationPolicy", webhook.get("reinvocationPolicy"), ("IfNeeded", "Never"))
    causes += check_enum(f"{at}.sideEffects", webhook.get("sideEffects"), ("None", "NoneOnDryRun"))
    if not 1 <= timeout_s <= 30:
        causes.append(invalid(f"{at}.timeoutSeconds", timeout_s, "the timeout value must be between 1 and 30 seconds"))
    for key in ("namespaceSelector", "objectSelector"):
        causes += validate_label_selector(webhook.get(key), f"{at}.{key}")
    causes += validate_client_config(webhook.get("clientConfig") or {}, f"{at}.clientConfig")
    return (
        causes
        + _validate_review_versions(webhook.get("admissionReviewVersions") or (), f"{at}.admissionReviewVersions")
        + validate_conditions(webhook, at)
    )


def _validate_domain_name(name: str, path: str) -> list[Cause]:
    if not name:
        return [required(path)]
    if causes := check_string(path, name, names.check_dns_subdomain):
        return causes
    return (
        [invalid(path, name, "should be a domain with at least three segments separated by dots")]
        if name.count(".") < 2
        else []
    )


def _validate_review_versions(versions: Sequence[str], path: str) -> list[Cause]:
    if not versions:
        return [required(path, f"must specify one of {', '.join(_REVIEW_VERSIONS)}")]
    causes = find_duplicates((f"{path}[{index}]", version) for index, version in enumerate(versions))
    for index, version in enumerate(versions):
        causes += check_string(f"{path}[{index}]", version, names.check_dns_1035_label)
    if not causes and not set(_REVIEW_VERSIONS) & set(versions):
        causes.append(invalid(path, list(versions), f"must include at least one of {', '.join(_REVIEW_VERSIONS)}"))
    return causes


def validate_conditions(parent: Object, at: str) -> list[Cause]:
    """Validates match conditions. The admission plugins compile the expressions and report their errors."""
    causes: list[Cause] = []
    conditions = list(iterate_items(parent, "matchConditions", at))
    if len(conditions) > _CONDITIONS_MAX:
        causes.append(too_many(f"{at}.matchConditions", len(conditions), _CONDITIONS_MAX))
    for path, condition in conditions:
        if not (condition.get("expression") or "").strip():
            causes.append(required(f"{path}.expression"))
        name = condition.get("name") or ""
        causes += check_string(f"{path}.name", name, names.check_qualified_name) if name else [required(f"{path}.name")]
    return causes + find_duplicates((f"{path}.name", condition.get("name") or "") for path, condition in conditions)


# -- rules


def validate_rule(rule: Object, at: str) -> list[Cause]:
    causes: list[Cause] = []
    for key, noun in (("operations", "operations"), ("apiGroups", "groups"), ("apiVersions", "versions")):
        values = rule.get(key) or []
        if not values:
            causes.append(required(f"{at}.{key}"))
        if len(values) > 1 and "*" in values:
            causes.append(
                invalid(
                    f"{at}.{key}",
                    values,
                    f"if '*' is present, must not specify other {'API ' if key != 'operations' else ''}{noun}",
                )
            )
    causes += [
        required(f"{at}.apiVersions[{index}]")
        for index, version in enumerate(rule.get("apiVersions") or ())
        if not version
    ]
    for index, operation in enumerate(rule.get("operations") or ()):
        causes += check_optional_enum(
            f"{at}.operations[{index}]", operation, ("*", "CONNECT", "CREATE", "DELETE", "UPDATE")
        )
    return (
        causes
        + _validate_resources(rule.get("resources") or [], f"{at}.resources")
        + check_optional_enum(f"{at}.scope", rule.get("scope"), ("*", "Cluster", "Namespaced"))
    )


def _validate_resources(resources: Sequence[str], path: str) -> list[Cause]:
    """Validates the resources of a rule. A rule cannot contain resources that its wildcards include."""
    if not resources:
        return [required(path)]
    causes: list[Cause] = []
    wildcard_plurals = {text.partition("/")[0] for text in resources if text.endswith("/*")}
    wildcard_subresources = {text.partition("/")[2] for text in resources if text.startswith("*/")}
    has_everything, has_all_plurals = "*/*" in resources, "*" in resources
    for index, text in enumerate(resources):
        at = f"{path}[{index}]"
        plural, slash, sub = text.partition("/")
        if not text:
            causes.append(required(at))
        elif text != "*/*" and has_everything:
            causes.append(invalid(path, list(resources), "if '*/*' is present, must not specify other resources"))
            break
        elif slash and sub != "*" and plural in wildcard_plurals:
            causes.append(invalid(at, text, f"if '{plural}/*' is present, must not specify {text}"))
        elif slash and plural != "*" and sub in wildcard_subresources:
            causes.append(invalid(at, text, f"if '*/{sub}' is present, must not specify {text}"))
        elif not slash and plural != "*" and has_all_plurals:
            causes.append(
                invalid(
                    path, list(resources), "if '*' is present, must not specify other resources without subresources"
                )
            )
            break
    return causes


# -- client configuration


def validate_client_config(config: Mapping[str, Any], path: str) -> list[Cause]:
    if (config.get("url") is None) == (config.get("service") is None):
        return [required(path, "exactly one of url or service is required")]
    if config.get("url") is not None:
        return validate_url(config["url"], f"{path}.url")
    return validate_service(config["service"], f"{path}.service")


def validate_url(text: str, path: str) -> list[Cause]:
    try:
        parts = urlsplit(text)
        _ = parts.port
    except ValueError as error:
        return [required(path, f"url must be a valid URL: {error}; {_URL_FORM}")]
    causes: list[Cause] = []
    if parts.scheme != "https":
        causes.append(invalid(path, parts.scheme, f"'https' is the only allowed URL scheme; {_URL_FORM}"))
    if not parts.hostname:
        causes.append(invalid(path, parts.netloc, f"host must be specified; {_URL_FORM}"))
    if "@" in parts.netloc:
        causes.append(invalid(path, parts.netloc.rpartition("@")[0], "user information is not permitted in the URL"))
    if parts.fragment:
        causes.append(invalid(path, parts.fragment, "fragments are not permitted in the URL"))
    if parts.query:
        causes.append(invalid(path, parts.query, "query parameters are not permitted in the URL"))
    return causes


def validate_service(service: Mapping[str, Any], path: str) -> list[Cause]:
    causes = [
        required(f"{path}.{key}", f"service {key} is required") for key in ("name", "namespace") if not service.get(key)
    ]
    port = service.get("port", 443)
    if not 1 <= port <= 65535:
        causes.append(invalid(f"{path}.port", port, "port is not valid: must be between 1 and 65535, inclusive"))
    return causes + _validate_url_path(service.get("path") or "", f"{path}.path")


def _validate_url_path(text: str, path: str) -> list[Cause]:
    if text in ("", "/"):
        return []
    if not text.startswith("/"):
        return [invalid(path, text, "must start with a '/'")]
    causes: list[Cause] = []
    for index, segment in enumerate(text[1:].removesuffix("/").split("/")):
        faults = names.check_dns_subdomain(segment) if segment else [""]
        causes += [
            invalid(path, text, f"segment[{index}]: {fault}" if fault else f"segment[{index}] may not be empty")
            for fault in faults
        ]
    return causes
