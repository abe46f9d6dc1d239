"""Reads a fact once for all operations of a host, as long as the deployment changes nothing.

pyinfra has no cache for facts, since any command can change them. In a run without changes, each operation would need
its own round trips and start the same programs again. An operation therefore declares what it will read:

    prepare:  files(a), files(b), services(u)  ─►  declared: Files a, b, u; Units u
    execute:  files(a) reads a, b and u  ─►  files(b) and services(u) use that answer

After the first operation with a command, on any host, each operation reads for itself again.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping
from functools import cache, wraps
from typing import Any, TypeVar, cast

from pyinfra.api import BaseStateCallback, Host, State
from pyinfra.context import host, state

Operation = TypeVar("Operation", bound=Callable[..., Any])
T = TypeVar("T")

_declared: dict[tuple[str, type], dict[Hashable, None]] = defaultdict(dict)
"""The items, such as paths, by the name of the host and the fact."""
_answers: dict[tuple[str, type], Any] = {}


def reads(list_items: Callable[..., Mapping[type, Iterable[Hashable]]]) -> Callable[[Operation], Operation]:
    """Declares the facts of an operation. `list_items` gets its arguments, and returns the items of each fact."""

    def decorate(operation: Operation) -> Operation:
        @wraps(operation)
        def declare(*arguments: Any, **keywords: Any) -> Any:
            if not state.is_executing:
                _get_watcher()
                own = {key: value for key, value in keywords.items() if key != "name" and not key.startswith("_")}
                for fact, items in list_items(*arguments, **own).items():
                    _declared[host.name, fact].update(dict.fromkeys(items))
            return operation(*arguments, **keywords)

        return cast(Operation, declare)

    return decorate


def read_ahead(fact: type, items: Iterable[Hashable], read: Callable[[list[Any]], T]) -> T | None:
    """Returns the answer of `read` for all declared items of the current host, or None if the caller must read."""
    key = host.name, fact
    is_declared = key in _declared and _declared[key].keys() >= set(items)
    if not (is_declared and state.is_executing) or _get_watcher().has_changed(state):
        return None
    if key not in _answers:
        _answers[key] = read(list(_declared[key]))
    return cast(T, _answers[key])


def read_fact(fact: type, **arguments: Iterable[Hashable]) -> Any:
    """Returns a fact that has no argument, or one with a list of items. The answer may contain further items."""

    def read(items: list[Any]) -> Any:
        return host.get_fact(fact, **dict.fromkeys(arguments, items))

    items = [item for each in arguments.values() for item in each]
    answer = read_ahead(fact, items, read)
    return read(items) if answer is None else answer


class _Watcher(BaseStateCallback):
    """pyinfra stores the result of an operation after it has called the handlers, so `has_changed` reads it later."""

    def __init__(self) -> None:
        self._has_changed = False
        self._ended: list[tuple[Host, str]] = []

    def operation_host_success(self, state: State, host: Host, op_hash: str, *_: Any) -> None:  # type: ignore[override]
        self._ended.append((host, op_hash))

    def operation_host_error(self, *_: Any) -> None:  # type: ignore[override]
        self._has_changed = True

    def has_changed(self, state: State) -> bool:
        while self._ended and not self._has_changed:
            self._has_changed = state.get_op_data_for_host(*self._ended.pop()).operation_meta.executed
        return self._has_changed


@cache
def _get_watcher() -> _Watcher:
    watcher = _Watcher()
    state.add_callback_handler(watcher)  # type: ignore[no-untyped-call]
    return watcher
