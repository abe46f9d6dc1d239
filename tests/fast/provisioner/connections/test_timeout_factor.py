"""A machine's `timeout_factor` multiplies the time limits of its health checks."""

import json
import sys
from unittest.mock import Mock

import pytest

from k8sfromscratch.provisioning.connections.remote import Check, Remote
from k8sfromscratch.provisioning.connections.shell import Result, Shell, SshCommand


@pytest.mark.parametrize(("timeout_factor", "within_s", "every_s"), [(1, 60, 0.1), (5, 300, 0.5)])
def test_a_slow_machine_gets_more_time_and_fewer_checks(timeout_factor: int, within_s: int, every_s: float) -> None:
    connection = Mock(**{"run.return_value": Result(True, "null", "")})
    Remote(Shell("master-1", connection, timeout_factor)).wait_until_healthy([Check("etcd.service", "run true", 60)])
    _, stdin, limit_s = connection.run.call_args.args
    sent = json.loads(stdin)
    assert (sent["within_s"], sent["every_s"], sent["timeout_factor"]) == (within_s, every_s, timeout_factor)
    assert limit_s > within_s


def test_the_tool_waits_longer_for_the_api_of_a_slow_machine() -> None:
    shell = Shell("master-1", SshCommand("master-1", lambda command: ["sh", "-c", command]), 6)
    script = f"{sys.executable} -c 'from k8sfromscratch.machine_tool.api import ANSWER_S; print(ANSWER_S)'"
    assert float(shell.run_with_tool(script, {})) == 180
