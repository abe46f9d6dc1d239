"""systemd restarts every service whose event loop stands still, and the service's log shows its stack."""

import pytest

from k8sfromscratch.provisioning.operations.units import WATCHDOG_S
from tests.support.provisioner.lab.faults import apiserver_is_ready
from tests.support.provisioner.lab.fixtures import Lab


def show(lab: Lab, machine: str, unit: str, name: str) -> str:
    return lab.ssh(machine, f"systemctl show --value -p {name} {unit}").strip()


@pytest.mark.timeout(1800)
def test_services_that_stand_still_are_restarted_and_log_their_stack(lab: Lab) -> None:
    """SIGSTOP halts the loops. All services stop at once, so that the test waits for the watchdog only once.

    Any thread of a stopped process can receive SIGABRT. The loop then continues while that thread reads its stack, so
    frames can be missing. `tests/fast/cluster/component_base/test_watchdog.py` checks the frames of a loop that stays stuck.
    """
    stopped, running = {}, lab.invocations()
    for machine in (*lab.masters[:1], *lab.workers[:1]):
        ours = lab.ssh(machine, "cd /etc/systemd/system && grep -l ' -m k8sfromscratch' *.service").split()
        units = [unit for unit in ours if (machine, unit) in running]
        assert "kubelet.service" in units
        for unit in units:
            stopped[machine, unit] = show(lab, machine, unit, "InvocationID"), show(lab, machine, unit, "MainPID")
            assert show(lab, machine, unit, "LimitCORE") == "0"
    for machine in {machine for machine, _ in stopped}:
        pids = [pid for (where, _), (_, pid) in stopped.items() if where == machine]
        assert "0" not in pids
        lab.ssh(machine, f"kill -STOP {' '.join(pids)}")

    for (machine, unit), (_, pid) in stopped.items():
        is_new = f"new=$(systemctl show --value -p MainPID {unit}) && [ $new -gt 0 ] && [ $new -ne {pid} ]"
        lab.ssh(machine, f"until {is_new}; do sleep 0.5; done", timeout_s=WATCHDOG_S + 60)
    apiserver_is_ready(lab)
    lab.kubectl("wait", "nodes", "--all", "--for=condition=Ready", "--timeout=120s", timeout_s=130)
    for worker in lab.workers:
        lab.start_worker(worker)  # waits until the node has no taints, because the next test may need all workers

    for (machine, unit), (invocation, _) in stopped.items():
        assert "Watchdog timeout" in lab.ssh(
            machine, f"journalctl --sync; journalctl -o cat INVOCATION_ID={invocation}"
        )
        log = lab.ssh(machine, f"journalctl -o cat _SYSTEMD_INVOCATION_ID={invocation}")
        _, _, stacks = log.partition("Fatal Python error: Aborted")
        assert "(most recent call first)" in stacks, f"{machine} {unit}: {log[-2000:]}"
