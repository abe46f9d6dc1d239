"""Messages of roles to the user: advice, results, and removals that wait for a confirmation.

They are records of pyinfra's logger, so plain pyinfra prints them. `kfs cluster` writes pyinfra's output to a file. It
recognizes these records by their attribute `notice`, and prints each text once at the end.
"""

from pyinfra import logger

FAILED_ELSEWHERE = "the step has failed: see the other hosts"
"""The output of the other hosts if a step for all hosts fails. `kfs cluster` reports only the host with the cause."""


def notify(text: str) -> None:
    """Shows advice or a result."""
    logger.info("%s", text, extra={"notice": ("notice", text)})


def report_removal(subject: str) -> None:
    """Reports something that has left the cluster file, but remains because the host data `prune` is not set.

    `subject` is a noun, such as `machine worker-2`. `kfs cluster apply` asks the user, and runs again with `prune`.
    """
    message = "%s is no longer in the configuration, but remains: `--data prune=true` removes it"
    logger.warning(message, subject, extra={"notice": ("removal", subject)})
