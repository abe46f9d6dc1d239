"""Command line entry point: `python -m k8sfromscratch.components.etcd`."""

import logging
import os
import sys

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.components.etcd.environment import read_flags

LEVELS = {"warn": "WARNING", "panic": "CRITICAL", "fatal": "CRITICAL"}


def main() -> int:
    words = sys.argv[1:]
    warnings: list[str] = []
    if words not in (["--version"], ["version"]):
        try:
            flags, warnings = read_flags(words, os.environ)
        except FlagError as error:
            print(f"etcd: {error}", file=sys.stderr)
            return 2
        words = flags.argv()

    async def service(flags: EtcdFlags, env: Env) -> None:
        if flags.log_level != "info":
            logging.getLogger().setLevel(LEVELS.get(flags.log_level, flags.log_level.upper()))
        # Imported after the flags are parsed, so that `--help` is fast.
        from k8sfromscratch.components.etcd.app import run

        for warning in warnings:
            logging.getLogger(__name__).warning("%s", warning)
        await run(flags, env)

    return run_service("etcd", EtcdFlags, service, words)


if __name__ == "__main__":
    raise SystemExit(main())
