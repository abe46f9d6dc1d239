"""The setting `shared_storage`, and which machines a deployment connects to it."""

import pytest
from pydantic import ValidationError

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from tests.support.provisioner.on_fakes.fixtures import _caches, empty, names, site

__all__ = ["_caches", "empty", "names", "site"]


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("nas.example.com:/export/", ("nas.example.com", "/export", ())),
        ("[2001:db8::1]:/a b", ("2001:db8::1", "/a b", ())),
        ("/mnt/ceph", ("", "/mnt/ceph", ())),
        ("{path: 'nas:/', mount_options: [vers=3, nolock]}", ("nas", "/", ("vers=3", "nolock"))),
    ],
)
def test_the_forms_of_the_setting(value, expected):
    source = ClusterSettings(shared_storage=value).shared_storage.source
    assert (source.server, source.path, source.options) == expected


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        *(
            (text, "must be SERVER:/PATH")
            for text in ("nas", "nas:export", "nfs://nas/export", "//nas/share", "-o:/a", "/a\nb")
        ),
        *((text, "cannot keep volumes") for text in ("/", "/tmp", "/mnt/../var/lib/k8sfromscratch/a")),
        ("/mnt/$NAME", "variable"),
        ({"path": "/mnt/ceph", "mount_options": ["hard"]}, "need an NFS export"),
        ({"path": "nas:/a", "mount_options": ["soft"]}, "remove the mount option soft"),
    ],
)
def test_invalid_values(value, problem):
    with pytest.raises(ValidationError, match=problem):
        ClusterSettings(shared_storage=value)


def list_sources(site):
    return [
        str(site[name].shared_source or "") for name in ("master-1", "worker-1", "worker-2") if name in site.world.hosts
    ]


def fail(site, problem):
    with pytest.raises(ProvisioningError) as raised:
        site.apply()
    assert problem in str(raised.value) and Code.SHARED_STORAGE_FAILED.name in str(raised.value)


@pytest.mark.parametrize("machine", ["master-1", "worker-1"])
def test_no_machine_is_connected_if_the_first_ones_differ(site, machine):
    site.settings["shared_storage"] = "/mnt/ceph"
    site[machine].own_storage = "a disk"
    fail(site, "worker-1 cannot use the shared storage /mnt/ceph (it does not show what master-1 has written")
    assert list_sources(site) == ["", ""] and not any(site.world.shared_files.values())


def test_a_later_machine_must_prove_itself_and_a_hung_server_stops_no_other_step(site):
    site.settings["shared_storage"] = "nas:/a"
    site.apply()
    site["master-1"].storage_problem = site["worker-1"].storage_problem = "it does not respond"
    site.list_machines("master-1", "worker-1", "worker-2")
    fail(site, "worker-1 cannot use the shared storage nas:/a (it does not respond)")
    assert "worker-2" in site.store.nodes and list_sources(site) == ["nas:/a", "nas:/a", ""]
    site["master-1"].storage_problem = site["worker-1"].storage_problem = ""
    site["worker-2"].own_storage = "a disk"
    fail(site, "worker-2 cannot use")
    site["worker-2"].own_storage = ""
    site.apply()
    assert list_sources(site) == ["nas:/a"] * 3


def test_the_storage_changes_only_on_all_machines(site):
    site.settings["shared_storage"] = "nas:/a"
    site.apply()
    site.settings["shared_storage"] = "nas:/b"
    site["worker-1"].storage_problem = "access denied"
    fail(site, "access denied")
    assert list_sources(site) == ["nas:/a"] * 2
    site["worker-1"].storage_problem = ""
    site.apply()
    assert list_sources(site) == ["nas:/b"] * 2
    del site.settings["shared_storage"]
    site.apply()
    assert list_sources(site) == ["", ""]
