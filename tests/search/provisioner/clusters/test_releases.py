"""An upgrade that replaces the whole Python environment, and its rollback. `test_upgrade` replaces only our package."""

import json
import re
from pathlib import Path

from k8sfromscratch.machine_tool.layout import PYTHON
from k8sfromscratch.provisioning.artifacts.wheelhouse import LOCK
from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.releases import MACHINES, run_on_all
from tests.support.provisioner.clusters.upgrade import read_dns_image
from tests.support.provisioner.clusters.versions import using_version

STARTED = "systemctl show --property=InvocationID kubelet"
IDNA = f"{PYTHON} -c 'import idna; print(idna.__version__)'"
OTHER_IDNA, OTHER_HASH = "3.10", "946d195a0d259cbba61165e88e65941f16e9b36ea6ddb97f00452bae8b1287d3"


def test_a_changed_pin_shows_in_the_plan_and_reaches_the_nodes(clusters: Clusters, tmp_path: Path) -> None:
    def pin(sha256: str) -> None:
        entry = f"idna=={OTHER_IDNA} --hash=sha256:{sha256}"
        (tmp_path / "k8sfromscratch" / LOCK.name).write_text(re.sub(r"(?m)^idna==.*(\n .*)*", entry, LOCK.read_text()))

    cluster = clusters.lab(workers=1)
    cluster.apply()
    locked, started, image = run_on_all(cluster, IDNA), run_on_all(cluster, STARTED), read_dns_image(cluster)
    assert OTHER_IDNA not in locked
    with using_version(cluster, tmp_path):
        cluster.kfs("plan", "--exit-code")  # the copy alone changes nothing
        pin("0" * 64)
        refused = cluster.apply(status=1)
        assert "DO NOT MATCH THE HASHES" in str(refused["failures"]) and refused["changes"] == []

        pin(OTHER_HASH)
        changes = json.loads(cluster.kfs("plan", "--json", "--exit-code", status=4).stdout)["changes"]
        planned = {(each["machine"], each["action"], each["subject"].split()[0]) for each in changes}
        for machine in MACHINES:
            assert planned >= {(machine, "install", "k8sfromscratch"), (machine, "restart", "kubelet.service")}
        assert (run_on_all(cluster, IDNA), run_on_all(cluster, STARTED)) == (locked, started)

        cluster.apply()
        assert run_on_all(cluster, IDNA) == {OTHER_IDNA} and not run_on_all(cluster, STARTED) & started
        assert read_dns_image(cluster) != image and cluster.apply()["changes"] == []
        cluster.kfs("rollback", "--yes")
    assert (run_on_all(cluster, IDNA), read_dns_image(cluster)) == (locked, image)
