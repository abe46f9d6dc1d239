"""Removes secrets from the text and the objects of a bug report.

by shape   private keys, tokens, passwords in URLs and headers
by value   each known secret, also in base64 at any position, in JSON and in URLs
by field   what users often use for passwords: variables, commands, annotations
by pod     the words of these fields in the messages about a pod, such as the output of a probe

Objects are cleaned string by string before they are serialized, so JSON and YAML stay valid.

A removed value becomes `[removed]`. Values of fewer than four bytes remain, and so do the numbers, booleans and field
names of objects. Commands that a kubelet or a runtime quotes are removed from events and logs, and so is the output of
hooks. If a probe prints a single word of a script, that word remains only if it is as plain as `ready`: at most seven
letters.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial
from typing import Any

from k8sfromscratch.common.spellings import VALUE_MIN

REMOVED = "[removed]"

_SHAPES = re.compile(
    r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:[A-Za-z0-9+/=\s]|\\n)*(?:-----END [A-Z ]*-----)?"
    r"|LS0tLS1CRUdJTi[A-Za-z0-9+/=]+"  # PEM in base64, as in kubeconfigs
    r"|eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*"
    r"|AGE-SECRET-KEY-\w+"
    r"|(?<=://)[^/\s@\"]+(?=@)"
    r"|(?<=[\w/]\?)(?=[^\s\"'?]{1,100}=)[^\s\"']+"  # the query of a URL, whose parameters can have any name
    r"|(?<=Bearer )[\w.~+/=-]{8,}|(?<=Basic )[\w+/=]{12,}"
)
_NAMED = re.compile(r"(?i)((?:password|passphrase|secret|token|[-_]key|signature)=)(?![/\s])[^\s&\"']+")
_COMMAND = (
    r'(command timed out: |\bexec: (?=\\*")|hook of container \S+: |(?:with command |\bcmd=|execCommand=)(?=\[)).+'
)
"""How kubelets and runtimes begin to quote a command, or the output of a hook. The quotation has no reliable end."""
_PROBE_OUTPUT = re.compile(r"(?s)( probe (?:failed|warning|errored[a-z ]{,40}): ).+")
_PLAIN_WORD = re.compile(r"[A-Z]?[a-z]{,6}")
_USERS_KEYS = frozenset(("labels", "matchLabels", "annotations", "selector", "nodeSelector"))
"""Users choose the keys of these mappings. Other keys are names of fields."""
_USERS_FIELDS = frozenset(("command", "args", "httpHeaders", "volumeAttributes", "parameters", "options"))
_OWN_ANNOTATIONS = re.compile(r"([\w.-]+\.)?(kubernetes\.io|k8s\.io|k8sfromscratch\.io|coreos\.com)/(?!last-applied)")


def redact(text: str, spellings: Iterable[str]) -> str:
    """`spellings` is the result of `list_spellings`."""
    text = re.sub(_COMMAND, rf"\1{REMOVED}", text)
    for spelling in spellings:
        text = text.replace(spelling, REMOVED)
    return _NAMED.sub(rf"\1{REMOVED}", _SHAPES.sub(REMOVED, text))


def redact_strings(document: Any, spellings: Iterable[str]) -> Any:
    """Returns a copy of a document with `redact` applied to each string. Numbers, booleans and field names stay."""
    whole = "\n".join(set(_list_strings(document, with_keys=True)))
    clean = cache(partial(redact, spellings=[spelling for spelling in spellings if spelling in whole]))

    def copy(value: Any, name: str) -> Any:
        if isinstance(value, dict):
            return {clean(str(key)) if name in _USERS_KEYS else key: copy(item, key) for key, item in value.items()}
        if isinstance(value, list):
            return [copy(item, name) for item in value]
        return clean(value) if isinstance(value, str) and value != REMOVED else value

    return copy(document, "")


def _list_strings(value: Any, *, with_keys: bool = False) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, list):
        for item in value:
            yield from _list_strings(item, with_keys=with_keys)
    elif isinstance(value, dict):
        yield from _list_strings(list(value.values()), with_keys=with_keys)
        if with_keys:
            yield from _list_strings(list(value))


def redact_objects(objects: Mapping[str, Sequence[Any]], spellings: Sequence[str]) -> dict[str, list[Any]]:
    """Applies `redact_fields` and `redact_strings` to the objects of each resource.

    Also removes what a pod's events and status repeat from its removed fields. If the pod no longer exists, its fields
    are unknown, so its events lose all output of probes.
    """
    words = {pod["metadata"]["uid"]: _list_words(pod["spec"]) for pod in objects.get("pods", ())}
    return {
        resource: [
            _redact_messages(cleaned, words.get(item.get("involvedObject", item["metadata"]).get("uid")))
            for item, cleaned in zip(items, redact_strings(redact_fields(items), spellings), strict=True)
        ]
        for resource, items in objects.items()
    }


def _list_words(spec: Any) -> list[str]:
    """Returns the strings that `redact_fields` removes, and their words that could be passwords, the longest first."""
    texts = Counter(_list_strings(spec)) - Counter(_list_strings(redact_fields(spec)))
    words = {word for text in texts for word in re.split(r"""[\s"'=:;@]+""", text)}
    words |= {word[2:] for word in words if word.startswith("-")}  # as in `mysql -pPASSWORD`
    found = {*texts, *(word for word in words if not _PLAIN_WORD.fullmatch(word))}
    return sorted((text for text in found if len(text) >= VALUE_MIN), key=len, reverse=True)


def _redact_messages(value: Any, words: Sequence[str] | None, name: str = "") -> Any:
    if isinstance(value, dict):
        return {key: _redact_messages(item, words, key) for key, item in value.items()}
    if isinstance(value, list):
        return [_redact_messages(item, words) for item in value]
    if name != "message" or not isinstance(value, str):
        return value
    return _PROBE_OUTPUT.sub(rf"\1{REMOVED}", value) if words is None else redact(value, words)


def redact_fields(value: Any, name: str = "", also: Collection[str] = ()) -> Any:
    """Returns a copy of an API object without the fields that users fill with free text. `name` is its field, and
    `also` has more fields to remove.
    """
    if name in _USERS_FIELDS or name in also:
        return REMOVED
    if isinstance(value, list):
        return [redact_fields(item, name, also) for item in value]
    if name == "message" and isinstance(value, str):
        return re.sub(_COMMAND, rf"\1{REMOVED}", value, flags=re.DOTALL)
    if not isinstance(value, dict):
        return value
    if name == "annotations":
        return {key: text if _OWN_ANNOTATIONS.match(key) else REMOVED for key, text in value.items()}
    return {
        key: REMOVED if (name, key) == ("env", "value") else redact_fields(item, key, also)
        for key, item in value.items()
        if key != "managedFields"
    }
