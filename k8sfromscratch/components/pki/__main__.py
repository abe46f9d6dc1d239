"""`python -m k8sfromscratch.components.pki COMMAND`

    ensure --dir D --spec FILE.json [--dry-run]    on the control host
    renew --node-name NAME                         on a machine: see `renewal`
    check < EXPECTATION.json                       on a machine: prints the obstacles of a rotation (`conditions`)

`ensure` creates and renews a cluster's certificates and keys. It prints `{"changed": [{"path": "apiserver.crt", "reason":
"missing"}, …]}`. The list is empty if nothing had to change.

Exit codes: 0 success, 1 failure, 2 wrong arguments or a specification that is not valid. stderr contains the reason.
`config.py` defines the specification.
"""

import dataclasses
import json
import sys
from collections.abc import Sequence
from pathlib import Path

from pydantic import ValidationError

from k8sfromscratch.component_base.clock import SystemClock
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.component_base.tls.pki import PkiError
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import Expectation, PkiFlags, PkiSpec, RenewFlags


def main(argv: Sequence[str]) -> int:
    if argv and argv[0] in ("renew", "check"):
        return _run_on_machine(argv)
    if not argv or argv[0] != "ensure":
        print("pki: usage: ensure --dir DIRECTORY --spec FILE [--dry-run] | renew FLAGS | check", file=sys.stderr)
        return 2
    try:
        flags = PkiFlags.parse(argv[1:])
        spec = PkiSpec.model_validate_json(Path(flags.spec).read_bytes())
    except (FlagError, OSError) as error:
        print(f"pki: {error}", file=sys.stderr)
        return 2
    except ValidationError as error:
        for problem in error.errors():
            print(
                f"pki: {flags.spec}: {'.'.join(str(part) for part in problem['loc']) or 'spec'}: {problem['msg']}",
                file=sys.stderr,
            )
        return 2
    try:
        changes = ensure(Path(flags.dir), spec, SystemClock().now(), dry_run=flags.dry_run)
    except (PkiError, OSError) as error:
        print(f"pki: {error}", file=sys.stderr)
        return 1
    print(json.dumps({"changed": [dataclasses.asdict(change) for change in changes]}))
    return 0


def _run_on_machine(argv: Sequence[str]) -> int:
    # Imported here, because each deployment waits for `ensure`, which needs no client.
    import asyncio
    import logging

    from k8sfromscratch.api.errors import ApiError
    from k8sfromscratch.client.kubeconfig import KubeconfigError
    from k8sfromscratch.client.transport import TransportError
    from k8sfromscratch.component_base.errors import TlsError

    logging.basicConfig(level=logging.INFO, format="%(message)s")
    try:
        if argv[0] == "renew":
            from k8sfromscratch.components.pki.renewal import renew

            asyncio.run(renew(RenewFlags.parse(argv[1:]), SystemClock()))
        else:
            from k8sfromscratch.components.pki.conditions import wait_for_conditions

            print(json.dumps(asyncio.run(wait_for_conditions(Expectation.model_validate_json(sys.stdin.read())))))
    except (FlagError, ValidationError) as error:
        print(f"pki: {error}", file=sys.stderr)
        return 2
    except (PkiError, OSError, KubeconfigError, TlsError, ApiError, TransportError) as error:
        print(f"pki: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
