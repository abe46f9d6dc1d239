"""The slow tests on the running lab, and those that need a lab with other settings. They use the fixtures of CI's."""

import os

from k8sfromscratch.provisioning.providers.loader import load_spec
from tests.support.provisioner.lab.fixtures import deleted_namespaces, kfs_cluster, kfs_machines, lab, namespace

__all__ = ["deleted_namespaces", "kfs_cluster", "kfs_machines", "lab", "namespace"]

collect_ignore = [] if load_spec().masters > 1 else ["test_lab_masters.py"]
if load_spec().ip_families == "ipv4":
    collect_ignore.append("network/test_lab_ip_families.py")  # the other tests contain the same for one family
if load_spec().provider != "nspawn" or load_spec().ip_families != "ipv4":
    collect_ignore.append("test_lab_guards.py")  # it adds nspawn machines, and lists all with their IPv4 address
if not load_spec().monitoring:
    collect_ignore.append("test_lab_monitoring.py")
if not load_spec().log_endpoint:
    collect_ignore.append("test_lab_log_collector.py")
if load_spec().provider != "nspawn" or "KFS_POWER_OFFS" not in os.environ:
    # Virtual machines share no directory. `make soak` sets the variable, because each round takes two minutes.
    collect_ignore.append("storage/test_lab_moving_volumes.py")
if load_spec().provider != "nspawn" or "KFS_PRESSURE" not in os.environ:
    # `make soak` sets the variable, because these tests take a minute and fill a worker.
    collect_ignore.append("nodes/test_lab_pressure.py")
