"""Annotations that set the behavior of simulated containers.

    k8sfromscratch.io/simulated-NAME               applies to the regular containers of the pod
    k8sfromscratch.io/simulated-NAME.CONTAINER     applies to one container, also to an init container or a sidecar

`SETTINGS` lists the names. Without annotations, a container starts immediately and is ready. It ends by itself if the
pod has the restart policy Never or OnFailure, because such a pod is made to end.
"""

import math
import shlex
from collections.abc import Callable, Mapping
from dataclasses import field, replace
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.quantity import parse_bytes, parse_cpu_m
from k8sfromscratch.common.records import record

PREFIX = "k8sfromscratch.io/simulated-"

SHORT_RUN_S = 1.0
"""Run time of a container that ends by itself. Clients can see that the pod is Running."""

FAILED_EXIT_CODE = 1


class InvalidBehavior(ValueError):
    """An annotation is unknown or has an invalid value. The message names the annotation."""


@record
class ExecAnswer:
    """Answer to `kubectl exec`."""

    stdout: str = ""
    stderr: str = ""
    exit_code: int = 0


@record
class Behavior:
    """Behavior of one container. `run_s` and `ready_s` are infinite if the container never ends or is never ready."""

    start_s: float = 0.0
    start_error: str = ""
    ready_s: float = 0.0
    run_s: float | None = None
    """None: depends on the restart policy and on whether the run fails."""
    exit_code: int | None = None
    exit_reason: str = ""
    failures: int | None = None
    """None: all runs end alike."""
    stop_s: float = 0.0
    cpu_m: int | None = None
    memory_bytes: int | None = None
    http_status: int = 200
    http_latency_s: float = 0.001
    logs: str | None = None
    exec: Mapping[tuple[str, ...], ExecAnswer] = field(default_factory=dict)
    """Maps the first words of a command to its answer."""
    ends: bool = False
    """Whether the container ends by itself if no annotation says otherwise."""

    def run_of(self, number: int) -> tuple[float, int]:
        """Returns the run time in seconds and the exit code of run `number`, which counts from 0."""
        fails = bool(self.exit_code) if self.failures is None else number < self.failures
        if fails:
            return SHORT_RUN_S if self.run_s is None else self.run_s, self.exit_code or FAILED_EXIT_CODE
        if self.failures is not None and not self.ends:
            return math.inf, 0
        default_s = SHORT_RUN_S if self.ends else math.inf
        return default_s if self.run_s is None else self.run_s, 0

    def answer(self, command: list[str]) -> ExecAnswer | None:
        """Returns the answer whose words are the longest beginning of `command`, or None."""
        matching = [words for words in self.exec if tuple(command[: len(words)]) == words]
        return self.exec[max(matching, key=len)] if matching else None


@record
class Setting:
    """The meaning of one annotation.

    `attribute` is the field of Behavior that it sets. `help` and `default` are its row in the documentation.
    """

    attribute: str
    parse: Callable[[str], Any]
    help: str
    default: str


def _seconds(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = math.nan
    if not 0 <= value < 1e9:
        raise ValueError("is not a number of seconds")
    return value


def _seconds_or_never(text: str) -> float:
    return math.inf if text == "never" else _seconds(text)


def _whole(maximum: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not (text.isascii() and text.isdigit() and int(text) <= maximum):
            raise ValueError(f"is not a whole number from 0 to {maximum}")
        return int(text)

    return parse


def _quantity(parse: Callable[[str], int]) -> Callable[[str], int]:
    def parse_positive(text: str) -> int:
        try:
            value = parse(text)
        except ValueError:
            value = -1
        if value < 0:
            raise ValueError("is not a quantity such as 250m or 64Mi")
        return value

    return parse_positive


def _reason(text: str) -> str:
    if not (text.isascii() and text.isalnum()):
        raise ValueError("is not a reason such as ImagePullBackOff")
    return text


def _answers(text: str) -> dict[tuple[str, ...], ExecAnswer]:
    import yaml

    from k8sfromscratch.api.encoding import yaml_limits

    expected = "is not a YAML mapping of commands to answers"
    try:
        found = yaml_limits.load(text)
    except yaml_limits.LimitError as error:
        raise ValueError(f"is too large: {error}") from error
    except (yaml.YAMLError, ValueError) as error:
        raise ValueError(expected) from error
    if not isinstance(found, dict):
        raise ValueError(expected)
    answers = {}
    for command, answer in found.items():
        try:
            words = tuple(shlex.split(str(command)))
        except ValueError as error:
            raise ValueError(f"has a command with an open quotation mark: {command}") from error
        answers[words] = _answer(str(command), answer)
    return answers


def _answer(command: str, answer: object) -> ExecAnswer:
    if not isinstance(answer, dict):
        return ExecAnswer(_lines("" if answer is None else str(answer)))
    unknown = sorted(str(key) for key in answer if key not in ("stdout", "stderr", "exit-code"))
    if unknown:
        raise ValueError(f"has unknown fields for {command!r}: {', '.join(unknown)}")
    stdout, stderr = (_lines(str(answer.get(name) or "")) for name in ("stdout", "stderr"))
    return ExecAnswer(stdout, stderr, _EXIT_CODE(str(answer.get("exit-code", 0))))


def _lines(text: str) -> str:
    """Adds the newline that YAML drops at the end of a plain value."""
    return text if not text or text.endswith("\n") else f"{text}\n"


_EXIT_CODE = _whole(255)

SETTINGS: Mapping[str, Setting] = {
    "start-s": Setting("start_s", _seconds, "seconds until the container starts, as if its image were pulled", "0"),
    "start-error": Setting(
        "start_error",
        _reason,
        "the container does not start; it waits with this reason, such as `ImagePullBackOff`",
        "",
    ),
    "ready-s": Setting("ready_s", _seconds_or_never, "seconds from its start until it is ready, or `never`", "0"),
    "run-s": Setting(
        "run_s",
        _seconds_or_never,
        "seconds from its start to its end, or `never`",
        "0 for init containers; 1 if the restart policy is Never or OnFailure or if the run fails, otherwise `never`",
    ),
    "exit-code": Setting(
        "exit_code", _EXIT_CODE, "exit code of its runs, or of those that fail", "0; 1 with `failures`"
    ),
    "exit-reason": Setting("exit_reason", _reason, "reason of its end, such as `OOMKilled`", "Completed or Error"),
    "failures": Setting(
        "failures", _whole(1_000_000), "only this number of runs fails; failed pods of the same Job count as runs", ""
    ),
    "stop-s": Setting("stop_s", _seconds, "seconds from the pod's deletion to its end, at most the grace period", "0"),
    "cpu": Setting("cpu_m", _quantity(parse_cpu_m), "processor use, such as `250m`", "half of its request"),
    "memory": Setting("memory_bytes", _quantity(parse_bytes), "memory use, such as `64Mi`", "half of its request"),
    "http-status": Setting(
        "http_status",
        _whole(599),
        "status code of its answers to the requests of a [ServiceSLA](../howto/workloads/service_sla.md)",
        "200",
    ),
    "http-latency-s": Setting("http_latency_s", _seconds, "seconds until these answers", "0.001"),
    "logs": Setting("logs", _lines, "text that `kubectl logs` prints for each run", "a line that names the annotation"),
    "exec": Setting("exec", _answers, "answers to `kubectl exec`: a YAML mapping from commands to output", ""),
}
"""The annotations by their names, without the prefix."""


def behavior_of(pod: Object, container: Object) -> Behavior:
    """Returns the behavior of a container of the pod. Raises InvalidBehavior."""
    return Behaviors(pod).read(container)


class Behaviors:
    """Reads the behaviors of several containers of a pod, without a search in the pod for each one."""

    def __init__(self, pod: Object) -> None:
        self._restart_policy = spec.restart_policy(pod)
        self._fields = {each["name"]: field for field in spec.CONTAINER_FIELDS for each in pod["spec"].get(field) or ()}
        self._annotations = {key: text for key, text in annotations_of(pod).items() if key.startswith(PREFIX)}

    def read(self, container: Object) -> Behavior:
        """Raises InvalidBehavior."""
        is_regular, is_init = (self._fields.get(container["name"]) == each for each in ("containers", "initContainers"))
        policy = container.get("restartPolicy") or self._restart_policy
        ends = policy != "Always" if is_regular else not spec.is_sidecar(container)
        behavior = Behavior(ends=ends, run_s=0.0 if is_init and ends else None)
        found: dict[str, Any] = {}
        for key, text in self._annotations.items():
            name, dot, of = key.removeprefix(PREFIX).partition(".")
            setting = SETTINGS.get(name)
            if setting is None:
                raise InvalidBehavior(f"annotation {key}: unknown name; known names are {', '.join(SETTINGS)}")
            if dot and of not in self._fields:
                raise InvalidBehavior(f"annotation {key}: the pod has no container {of!r}")
            if (dot and of == container["name"]) or (not dot and is_regular and setting.attribute not in found):
                try:
                    found[setting.attribute] = setting.parse(text)
                except ValueError as error:
                    raise InvalidBehavior(f"annotation {key}: {text[:60]!r} {error}") from error
        return replace(behavior, **found) if found else behavior
