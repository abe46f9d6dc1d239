"""`python -m k8sfromscratch.components.backup.agent`: serves the socket that systemd passes to it."""

import socket
import sys
from collections.abc import Sequence

from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.backup.config import AgentFlags

FIRST_DESCRIPTOR = 3
"""That of sd_listen_fds(3)."""


def main(argv: Sequence[str]) -> int:
    try:
        flags = AgentFlags.parse(argv)
    except FlagError as error:
        print(f"backup agent: {error}", file=sys.stderr)
        return 2
    # Imported after the flags are parsed, so that `--help` is fast.
    from k8sfromscratch.components.backup.agent.copy_job import clean_up
    from k8sfromscratch.components.backup.agent.server import Agent

    clean_up(flags)
    Agent(flags, socket.socket(fileno=FIRST_DESCRIPTOR)).serve_until_idle()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
