"""Several components in one service. Its command line has the name of each part, followed by that part's flags."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import TypeVar

from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.component_base.flags import FlagError, Flags

log = logging.getLogger(__name__)

RESTART_S = 1.0
"""Time between the failure of a part and its next start, as in the units of the separate services."""

F = TypeVar("F", bound=Flags)


def split_parts(argv: Sequence[str], names: Sequence[str], usage: str) -> dict[str, list[str]]:
    """Returns the flags that follow each name. `--help` prints the usage and raises SystemExit(0). Raises FlagError."""
    if list(argv[:1]) in (["-h"], ["--help"]):
        print(usage)
        raise SystemExit(0)
    words: dict[str, list[str]] = {}
    current: list[str] | None = None
    for word in argv:
        if word in names:
            if word in words:
                raise FlagError(f"{word} comes twice")
            current = words[word] = []
        elif current is None:
            raise FlagError(f"unexpected argument {word!r}: the name of a part comes first ({', '.join(names)})")
        else:
            current.append(word)
    return words


def parse_part(kind: type[F], name: str, words: Mapping[str, list[str]]) -> F:
    """Raises FlagError with the part's name."""
    if name not in words:
        raise FlagError(f"{name} is missing: add this name, followed by its flags")
    try:
        return kind.parse(words[name])
    except FlagError as error:
        raise FlagError(f"{name}: {error}") from error


async def keep_running(name: str, run_part: Callable[[], Awaitable[None]]) -> None:
    """Runs a part until it is canceled. Starts it again whenever it ends."""
    while True:
        try:
            await run_part()
            log.warning("%s has ended and starts again", name)
        except (Fatal, OSError) as error:
            log.error("%s has failed and starts again: %s", name, error)
        except Exception:
            log.exception("%s has failed and starts again", name)
        await asyncio.sleep(RESTART_S)
