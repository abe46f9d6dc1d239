"""README's line for Vagrant, on a new Debian 12 machine with systemd. It builds the box."""

import re
import shlex
import tempfile
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.shell import run
from tests.support.clean_root import copy_download_settings
from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.fixtures import clusters as clusters

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]

SHARED = "/mnt/shared"
PREPARE = f"""set -e
apt-get -qq update && apt-get -qq install --yes make
mkdir /root/checkout && tar -xf {SHARED}/checkout.tar -C /root/checkout
[ ! -d {SHARED}/opt ] || cp -r {SHARED}/opt /
# The machine is a container. libvirt changes the settings of its bridges, as on a real host.
mount -o remount,rw /proc/sys
mount -t sysfs sysfs /run/host-sysfs --mkdir && mount --bind /run/host-sysfs/devices /sys/devices
"""


def test_readme_leads_to_a_healthy_cluster(clusters: Clusters) -> None:
    shared = Path(clusters.cleanup.enter_context(tempfile.TemporaryDirectory(prefix="kfs-box-", dir="/var/tmp")))
    run(["git", "archive", "--output", shared / "checkout.tar", "HEAD"], cwd=ROOT)
    variables = copy_download_settings(shared)
    host = clusters.boot(release="bookworm", LAB_MEMORY_MB="12000", LAB_DISK_GB="50", LAB_SHARED_DIRECTORY=str(shared))
    host.ssh("master-1", PREPARE)

    def enter(line: str) -> str:
        exports = shlex.join(f"{name}={value}" for name, value in variables.items())
        script = f"export {exports}; cd /root/checkout; ({line}) 2>&1 | tee -a {SHARED}/output"
        return host.ssh("master-1", shlex.join(("bash", "-o", "pipefail", "-c", script)), timeout_s=6000)

    (line,) = re.findall(r"^make .*vagrant up", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert "The cluster kfs is ready" in enter(line)
    assert "is healthy" in enter(".venv/bin/kfs cluster check --name kfs")
    enter("vagrant destroy -f")
    assert enter("virsh list --all --name").split() == []
