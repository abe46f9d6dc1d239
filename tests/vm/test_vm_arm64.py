"""An arm64 cloud image with UEFI and AppArmor becomes a worker beside an amd64 master."""

import pytest

from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.vm import plain_images

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200), pytest.mark.usefixtures("image_host")]


def test_an_arm64_worker_runs_a_pod(clusters: Clusters) -> None:
    pool = {"architecture": "arm64", "image": str(plain_images.ensure_cloud_image("arm64"))}
    cluster = clusters.lab(provider="libvirt", cpus=1, pools={"arm": pool})
    cluster.apply(timeout_s=4500)
    command = ("sh", "-c", "uname -m; cat /proc/self/attr/current")
    cluster.kubectl("run", "uname", "--image=busybox", "--image-pull-policy=Never", "--restart=Never", "--", *command)
    cluster.kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/uname", "--timeout=900s")
    assert cluster.kubectl("logs", "uname").splitlines() == ["aarch64", "cri-containerd.apparmor.d (enforce)"]
