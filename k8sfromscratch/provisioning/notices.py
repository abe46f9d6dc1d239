"""Messages of a deployment to the user: advice, results, removals that wait for a confirmation, and fatal errors.

They are records of pyinfra's logger, so plain pyinfra prints them. `kfs cluster` writes pyinfra's output to a file. It
recognizes these records by their attribute `notice`, and prints each text once at the end.
"""

import logging
from collections.abc import Sequence

from k8sfromscratch.provisioning import decrypted

FAILED_ELSEWHERE = "the step has failed: see the other hosts"
"""The output of the other hosts if a step for all hosts fails. `kfs cluster` reports only the host with the cause."""
NAMES_SHOWN = 5

logger = logging.getLogger("pyinfra")
_last_activity: list[str] = []


def abbreviate(names: Sequence[str]) -> str:
    """Returns the first names and the number of the others, for a line of the progress."""
    hidden = len(names) - NAMES_SHOWN
    return ", ".join(names[:NAMES_SHOWN]) + (f" and {hidden} more" if hidden > 0 else "")


def notify(text: str) -> None:
    """Shows advice or a result."""
    text = decrypted.hide(text)
    logger.info("%s", text, extra={"notice": ("notice", text)})


def report_removal(subject: str) -> None:
    """`subject` is a noun, such as `machine worker-2`. `kfs cluster apply` asks the user, and runs again with `prune`."""
    message = "%s is no longer in the configuration, but remains: `--data prune=true` removes it"
    logger.warning(message, subject, extra={"notice": ("removal", subject)})


def report_fatal(text: str) -> None:
    """Reports the error that is about to end the run. pyinfra prints it, but has no callback for it."""
    logger.info("--> The run stops", extra={"notice": ("fatal", text)})


def report_waiting(machine: str, *, is_over: bool) -> None:
    """Reports that a command on the machine takes long, or that this command has ended."""
    kind, message = ("answered", "The command on %s has ended") if is_over else ("slow", "Waiting for a command on %s")
    logger.info(message, machine, extra={"notice": (kind, machine)})


def report_progress(verb: str, names: Sequence[str], done: int, total: int) -> None:
    """Shows the batch at which a rollout works, and how many of its machines are done."""
    count = f" ({done} of {total} machines are done)" if total > 1 else ""
    text = f"{verb} {abbreviate(names)}{count}"
    _last_activity[:] = [text]
    logger.info("%s", text, extra={"notice": ("activity", text, done, total)})


def report_activity(text: str) -> None:
    """Shows what a long step does at the moment. A text that repeats the previous one is left out."""
    if _last_activity != [text]:
        _last_activity[:] = [text]
        logger.info("%s", text, extra={"notice": ("activity", text)})
