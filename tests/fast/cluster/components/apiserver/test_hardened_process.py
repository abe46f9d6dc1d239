"""A faulty security flag prevents the start of the apiserver."""

import asyncio
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.apiserver.app import run
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.pki.app import ensure
from tests.support.cluster.apiserver.hardened_process import SPEC


@pytest.mark.parametrize(
    ("flag", "problem"),
    [
        ("--encryption-provider-config=/none", "/none: No such file"),
        ("--audit-policy-file=/none", "/none: No such file"),
        ("--admission-control-config-file=/none", "/none: No such file"),
        ("--tls-cipher-suites=TLS_NONE", "TLS_NONE is not supported"),
        ("--tls-min-version=VersionTLS10", "VersionTLS12"),
        ("--audit-log-format=legacy", "json"),
    ],
)
def test_a_faulty_flag_prevents_the_start(tmp_path: Path, flag: str, problem: str) -> None:
    ensure(tmp_path, SPEC, datetime.now(UTC))
    files = [f"--tls-cert-file={tmp_path / 'apiserver.crt'}", f"--tls-private-key-file={tmp_path / 'apiserver.key'}"]
    with pytest.raises((FlagError, StartError), match=re.escape(problem)):
        flags = ApiServerFlags.parse(
            ["--etcd-servers=http://127.0.0.1:1", "--bind-address=127.0.0.1", "--secure-port=0", *files, flag]
        )
        asyncio.run(run(flags, Env()))
