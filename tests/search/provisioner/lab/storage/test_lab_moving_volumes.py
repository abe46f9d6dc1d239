"""Volumes in a directory that all machines share move to another node when a machine loses its power.

The host reads the mount tables of all machines during the test. No volume may be mounted on two running machines.

`KFS_POWER_OFFS` is the number of machines that lose their power, one after the other. Only `make soak` sets it.
"""

import os
import random
import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from k8sfromscratch.linux import kernel_tables
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.tools.testing.machines import Machines
from tests.support.checks.mount_checker import Mount, MountChecker
from tests.support.provisioner.lab.csi_example import installed_driver
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.volumes import database

ROUNDS = int(os.environ["KFS_POWER_OFFS"])
SEED = 1
OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
_VOLUME = re.compile(r"/volumes/(v-[0-9a-f]+)/data$")


@pytest.fixture(scope="module")
def driver(lab: Lab, namespace: Namespace) -> Iterator[None]:
    with installed_driver(lab, is_shared=True):
        yield
        # A test that has failed leaves its taint and its volumes.
        for worker in lab.workers:
            lab.kubectl("taint", "node", worker, f"{OUT_OF_SERVICE}-", check=False)
            lab.start_worker(worker)
        namespace.delete_all("statefulsets,pods,pvc")


def read_mounts(process: int) -> list[Mount]:
    """Returns the driver's volumes in the mount table of a machine. `process` is its systemd-nspawn."""
    (system,) = Path(f"/proc/{process}/task/{process}/children").read_text().split()
    found = []
    for mount in kernel_tables.read_mounts(system):
        if volume := _VOLUME.search(mount.root):
            found.append((volume[1], mount.point))  # contains the uid of the pod
    return found


@contextmanager
def checked_mounts() -> Iterator[MountChecker]:
    checker, is_over = MountChecker(), threading.Event()

    def run() -> None:
        while not is_over.wait(0.05):
            for name, machine in LabRecord.load(StateDirectory.of_lab()).machines.items():
                try:
                    if machine.pid is not None:
                        checker.add(name, read_mounts(machine.pid))
                except (OSError, ValueError):
                    continue  # the machine starts or ends

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield checker
    finally:
        is_over.set()
        thread.join()


def wait_until_elsewhere(lab: Lab, namespace: Namespace, lost: str) -> None:
    """Waits until three pods are ready, and none of them on the lost node."""
    limit_s = time.monotonic() + 240
    while True:
        pods = namespace.pods("app=db")
        ready = [
            pod
            for pod in pods
            if pod["spec"].get("nodeName") not in (None, lost)
            and any(c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions") or ())
        ]
        if len(ready) == 3:
            return
        assert time.monotonic() < limit_s, namespace.kubectl("describe", "pods")


@pytest.mark.timeout(300 + 300 * ROUNDS)
def test_volumes_move_and_are_never_on_two_running_machines(
    lab: Lab, driver: None, namespace: Namespace, kfs_machines: Machines
) -> None:
    workload = database("db")
    workload["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = "files"
    namespace.apply(workload)
    namespace.kubectl("rollout", "status", "statefulset/db", "--timeout=120s", timeout_s=130)
    starts, chooser = dict.fromkeys(("db-0", "db-1", "db-2"), 1), random.Random(SEED)
    with checked_mounts() as checker:
        for _ in range(ROUNDS):
            places = {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in namespace.pods("app=db")}
            lost = chooser.choice(sorted(set(places.values())))
            with kfs_machines.cut_power(lost):
                lab.kubectl("wait", f"node/{lost}", "--for=condition=Ready=Unknown", "--timeout=90s", timeout_s=100)
                lab.kubectl("taint", "node", lost, f"{OUT_OF_SERVICE}=nodeshutdown:NoExecute")
                wait_until_elsewhere(lab, namespace, lost)
            for name, place in places.items():
                starts[name] += place == lost
                lines = namespace.kubectl("exec", name, "--", "cat", "/data/starts").split()
                assert lines == [name] * starts[name]
            lab.kubectl("taint", "node", lost, f"{OUT_OF_SERVICE}-")
    assert len(checker.volumes) == 3
    assert checker.overlaps == []
    volumes = [claim["spec"]["volumeName"] for claim in namespace.get("pvc")["items"]]
    namespace.kubectl("delete", "statefulset,pvc", "--all", "--timeout=60s", timeout_s=70)
    lab.kubectl("wait", "pv", *volumes, "--for=delete", "--timeout=60s", timeout_s=70)
