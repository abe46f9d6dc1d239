"""The removal of a cluster, and the archive for a bug report."""

import shutil
import tarfile
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from k8sfromscratch import tasks
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.codes import Code
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.fixtures import both_shapes, refuse


@both_shapes
def test_a_reset_leaves_machines_for_a_new_cluster(site: Site, names: tuple[str, ...]) -> None:
    site.run(tasks.reset)
    assert [site[name] for name in names] == [Host(name, site[name].addresses) for name in names]
    site.apply()
    site.require_health()


def test_a_machine_of_another_cluster_stops_the_reset(site: Site) -> None:
    site["worker-1"].files[f"{layout.PKI}/ca.crt"] = (site.pki_directory / "etcd/ca.crt").read_text()
    refuse(site, naming(Code.OTHER_CLUSTER, "worker-1"), partial(site.run, tasks.reset))


def test_without_keys_only_the_clusters_name_allows_a_reset(site: Site) -> None:
    site.name = "blog"
    keys = site.pki_directory.rename(site.directory / "keys")
    refuse(site, naming(Code.OTHER_CLUSTER, "master-1", "shop", "blog"), partial(site.run, tasks.reset))
    shutil.copytree(keys, site.pki_directory)
    site.run(tasks.reset)
    assert site["master-1"].code is None


def test_a_machine_without_root_stops_the_reset(site: Site) -> None:
    site["worker-1"].is_root = False
    refuse(site, naming(Code.NOT_ROOT, "worker-1"), partial(site.run, tasks.reset))


def collect(site: Site, file: Path, **options) -> dict[str, str]:
    site.run(lambda: tasks.support(str(file), str(file.parent)), **options)
    with tarfile.open(file) as tar:
        return {each.name.removeprefix("shop-support/"): tar.extractfile(each).read().decode() for each in tar}


def test_a_bug_report_has_logs_and_no_secrets(site: Site, tmp_path: Path) -> None:
    key_line = (site.pki_directory / "sa.key").read_text().splitlines()[3]
    site.store.objects["secrets/db"] = "password-of-the-database"
    site["worker-1"].lock = ("4711", "a deployment that hangs")
    site["worker-1"].files |= {
        "secrets": '"password-of-the-proxy"',
        "/var/log/kubelet.log": f"started with password-of-the-database, password-of-the-proxy\n10:00 {key_line}\n",
    }
    (tmp_path / "apply.log").write_text("deployed with password-of-the-database")
    texts = collect(site, tmp_path / "report.tgz")
    assert texts["worker-1/kubelet.log"].startswith("started with") and "worker-1" in texts["objects/nodes.json"]
    assert texts["deployments/apply.log"].startswith("deployed with") and "unknown" not in texts["summary.txt"]
    assert not [name for name, text in texts.items() if "password-of" in text or key_line in text]
    assert site.list_calls() == [] and "read it before you publish it" in site.notes
    refuse(site, naming(Code.OUTPUT_PATH_UNUSABLE, "report.tgz"), lambda: collect(site, tmp_path / "report.tgz"))


def test_a_bug_report_names_the_parts_that_fail(three: Site, tmp_path: Path) -> None:
    three["worker-1"].is_on = three["master-3"].is_on = three["master-2"].is_root = False
    texts = collect(three, tmp_path / "report.tgz", failing=("master-1 read_cluster_state",))
    assert "password is required" in texts["master-2/error.txt"] and "master-1/units.txt" in texts
    for problem in ("worker-1 was not reached", "master-1: the cluster's state was not read", "Secrets are unknown"):
        assert problem in texts["summary.txt"] and problem in three.notes


def test_a_bug_report_lacks_the_password_for_sudo(site: Site, tmp_path: Path) -> None:
    def support() -> None:
        with patch.object(tasks, "inventory", [SimpleNamespace(data={"_sudo_password": "password-for-sudo"})]):
            tasks.support(str(tmp_path / "report.tgz"))

    site["worker-1"].files["/var/log/sudo.log"] = "got password-for-sudo"
    site.run(support)
    with tarfile.open(tmp_path / "report.tgz") as tar:
        assert b"password-for-sudo" not in tar.extractfile("shop-support/worker-1/sudo.log").read()


def test_a_bug_report_has_the_cluster_file_without_the_values_of_charts(site: Site, tmp_path: Path) -> None:
    file = tmp_path / "cluster.yaml"
    file.write_text("{name: shop, manifests: [{chart: shop, values: {word: value-of-the-chart}}]}")
    text = collect(site, tmp_path / "report.tgz", cluster_file=file)["cluster.yaml"]
    assert "chart: shop" in text and "value-of-the-chart" not in text
