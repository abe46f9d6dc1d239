"""A worker loses its power, or its disk hangs, while `apply` runs."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.codes import Code, find_codes
from k8sfromscratch.provisioning.operations.time_limits import COMMAND_S
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.waiting import wait_until

FLAG = "--max-pods=123"


def apply_with_fault(cluster: Cluster, moment: str, cause_fault: Callable[[], object], within_s: float) -> str:
    """Causes the fault when the log has the text `moment`. Returns the output of the command, which must end with 1."""
    earlier = {*cluster.directory.glob("logs/up-*.log")}

    def is_reached() -> bool:
        return any(moment in log.read_text() for log in {*cluster.directory.glob("logs/up-*.log")} - earlier)

    output = cluster.file.with_name("output")
    options = {"cwd": cluster.file.parent, "env": cluster.environment, "stdin": subprocess.DEVNULL}
    with output.open("w") as file, subprocess.Popen(cluster.build_command("apply"), stderr=file, **options) as child:
        try:
            wait_until(is_reached, 600)
            cause_fault()
            assert child.wait(within_s) == 1, output.read_text()
        finally:
            child.terminate()
    return output.read_text()


def has_flag(cluster: Cluster, name: str) -> bool:
    return FLAG in cluster.ssh(name, "cat /proc/$(systemctl show -p MainPID --value kubelet)/cmdline")


def test_a_rollout_continues_without_a_dead_worker_and_the_next_one_completes_it(clusters: Clusters) -> None:
    machines = clusters.boot(workers=4)
    cluster = clusters.own(machines, control_plane="compact")
    cluster.apply()
    cluster.write(kubelet_flags=FLAG)
    assert "batch 3 of 4: worker-" in cluster.kfs("plan").stdout
    output = apply_with_fault(cluster, "master-1: restarting", lambda: machines.power_off("worker-3"), 600)
    assert Code.WORKER_LEFT_OUT in find_codes(output) and "worker-3 has failed" in output
    assert all(has_flag(cluster, name) for name in machines.addresses if name != "worker-3")
    machines.start("worker-3")
    cluster.apply()
    assert has_flag(cluster, "worker-3")


def find_disk(machine: str) -> str:
    """Returns a folder on the machine's own disk, through its init process."""
    for procs in Path("/sys/fs/cgroup").glob(f"**/{machine}/**/cgroup.procs"):
        for process in procs.read_text().split():
            status = Path(f"/proc/{process}/status")
            if status.exists() and f"NSpid:\t{process}\t1\n" in status.read_text():
                return f"/proc/{process}/root/var/lib/containerd"
    raise AssertionError(f"{machine} has no init process")


@pytest.mark.timeout(1800)
def test_a_hung_disk_ends_the_deployment_with_the_name_of_its_machine(clusters: Clusters) -> None:
    machines = clusters.boot(workers=2)
    cluster = clusters.own(machines, control_plane="compact")
    cluster.apply()
    disk = find_disk(f"{machines.environment['LAB_NAME']}-worker-2")
    device = os.stat(disk).st_dev
    image = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file").read_text()
    assert Path(image).is_relative_to(machines.directory), "the test must freeze only the disk of its own machine"
    cluster.ssh("worker-2", "echo '# drift' >>/etc/sysctl.d/90-k8sfromscratch.conf")
    try:
        output = apply_with_fault(cluster, " step Base ", lambda: run(["fsfreeze", "--freeze", disk]), COMMAND_S + 120)
    finally:
        run(["fsfreeze", "--unfreeze", disk], status=None)
    assert "worker-2: a command and a test of the disk" in output and " s: worker-2: " in output
    cluster.apply()
