"""Pools in the cluster file: their machines, the files that are refused, and the changes that machines cannot follow."""

import re
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers import created, fixed_fields, loader
from k8sfromscratch.provisioning.providers.machine_settings import HOST_LABEL
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, parse_spec
from k8sfromscratch.provisioning.providers.table import provider_for

HOSTS = "libvirt_bridge: br0, libvirt_uri: qemu+ssh://a/system"


def read(text: str, **variables: str) -> ClusterSpec:
    values = {"provider": "libvirt"} | yaml.safe_load(f"{{{text}}}")
    return parse_spec(
        loader.apply_variables(ClusterFile(Path("cluster.yaml"), yaml.safe_dump(values), values), variables)
    )


def test_pools_override_the_sizes_of_the_file() -> None:
    spec = read("cpus: 3, pools: {master: {cpus: 4}, worker: {count: 1}, db: {count: 2, memory_mb: 999}, cache: {}}")
    assert [(each.name, each.role, each.address.packed[3], each.cpus, each.memory_mb) for each in spec.machines] == [
        ("master-1", "master", 11, 4, 2048),
        ("worker-1", "worker", 101, 3, 2048),
        ("db-1", "worker", 121, 3, 999),
        ("db-2", "worker", 122, 3, 999),
        ("cache-1", "worker", 131, 3, 2048),
    ]
    assert ClusterSpec.model_validate(spec.model_dump(mode="json", exclude_unset=True)).machines == spec.machines


def test_variables_override_both_forms_of_a_count() -> None:
    assert read("pools: {worker: {count: 1}}", LAB_WORKERS="4").workers == 4
    assert read("workers: 1", LAB_POOLS="{worker: {count: 4}}").workers == 4


def test_nodes_get_the_labels_and_taints_of_their_pool() -> None:
    spec = read(
        "pools: {db: {count: 2, labels: {a: b, c: d}, taints: ['db:NoSchedule']}}, nodes: {db-2: {labels: {a: z}}}"
    )
    assert {name: (node.labels, node.taints) for name, node in load_settings(spec.dump_settings()).nodes.items()} == {
        "db-1": ({"a": "b", "c": "d"}, ["db:NoSchedule"]),
        "db-2": ({"a": "z", "c": "d"}, ["db:NoSchedule"]),
    }


def test_masters_are_spread_over_the_hosts() -> None:
    spec = read(
        HOSTS + ", masters: 3, pools: {worker: {libvirt_uri: [qemu+ssh://me@b/system, qemu+ssh://c:22/system]}}"
    )
    nodes = spec.dump_settings()["nodes"]
    assert [nodes[each.name]["labels"][HOST_LABEL] for each in spec.machines] == ["a", "b", "c-22", "b", "c-22"]


def test_the_user_chooses_the_addresses_on_a_bridge() -> None:
    spec = read(
        HOSTS + ", machine_cidr: 192.0.2.64/27, load_balancer_addresses: '', ip_families: 'ipv4,ipv6', workers: 3,"
        " machine_network: {gateway: 192.0.2.94, cidr_ipv6: '2001:db8::/64', gateway_ipv6: 'fe80::1'},"
        " pools: {master: {addresses: 192.0.2.65}, worker: {addresses: [192.0.2.80, 192.0.2.70]}}"
    )
    assert [*map(spec.node_addresses, spec.machines)] == [[f"192.0.2.{n}", f"2001:db8::{n}"] for n in (65, 80, 70, 71)]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("workers: 2, pools: {worker: {count: 3}}", "pools.worker.count and workers differ"),
        ("pools: {master: {count: 2}}", "2 masters tolerate"),
        ("pools: [a]", "pools"),
        ("pools: {a: {count: 11}, b: {}}", "pools.b.addresses: b-1 would get 10.72.1.131, which a-11 has"),
        ("pools: {a: {addresses: 10.72.1.1}}", "which the gateway has"),
        ("pools: {a: {addresses: 10.72.1.255}}", "not an address of machine_cidr"),
        ("pools: {a: {addresses: 10.72.1.200}}", "set load_balancer_addresses"),
        ("pools: {a: {architecture: arm64}}", "a-1 needs a cloud image"),
        ("pools: {a: {libvirt_uri: qemu+ssh://b/system}}", "set libvirt_bridge"),
        (HOSTS + ", pools: {a: {libvirt_uri: qemu+tls://a/system}}", "only one URI for each host"),
        ("image: /a, pools: {a: {architecture: arm64}}", "a-1 needs an image for arm64"),
        ("image: https://example.test/a.img", "needs image_checksum"),
        ("machine_network: {gateway: 192.0.2.1}", "not an address of machine_cidr"),
        ("provider: nspawn, pools: {a: {cpus: 2}}", "pools.a.cpus is not supported for nspawn .* libvirt, vagrant"),
        ("provider: docker, pools: {a: {disk_gb: 20}}", "pools.a.disk_gb is not supported for docker"),
        ("provider: docker, pools: {a: {addresses: 10.72.1.70}}", "only the addresses"),
        ("provider: vagrant, management_cidr: 10.72.0.0/16", "machine_cidr .* and management_cidr .* overlap"),
        ("provider: vagrant, autostart: true", "autostart is not supported for vagrant"),
    ],
)
def test_invalid_files_are_refused(text: str, message: str) -> None:
    with pytest.raises(SpecError, match=message):
        read(text)


@pytest.mark.parametrize(
    ("provider", "old", "new", "message"),
    [
        ("libvirt", "a: {}, b: {}", "b: {}", "b-1 has the address 10.72.1.131, .* pools.b.addresses"),
        ("libvirt", "a: {}", "b: {}", "b-1 would get 10.72.1.121, which a-1 still has"),
        ("libvirt", "a: {disk_gb: 20}", "a: {}", "set pools.a.disk_gb to 20 or more"),
        ("libvirt", "a: {extra_disks: {d: {size_gb: 2}}}", "a: {}", "cannot shrink or be removed"),
        ("libvirt", "a: {}", "a: {extra_disks: {d: {size_gb: 2, use: local-volumes}}}", "would hide its volumes"),
        ("libvirt", "a: {}", "a: {image: /a, firmware: uefi}", "has firmware bios"),
        ("vagrant", "a: {}", "a: {extra_disks: {d: {size_gb: 2}}}", "cannot add the disk d"),
        ("nspawn", "a: {}", "a: {memory_mb: 999}", "has memory_mb 2048, which cannot become 999"),
    ],
)
def test_impossible_changes_are_refused(provider: str, old: str, new: str, message: str) -> None:
    before, after = (read(f"provider: {provider}, pools: {{{pools}}}") for pools in (old, new))
    with pytest.raises(SpecError, match=message):
        created.check({machine.name: machine for machine in before.machines}, after.machines, after.traits)


def test_the_files_of_the_guide_are_valid() -> None:
    files = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/howto/clusters/providers.md").read_text(), re.DOTALL)
    assert [len(ClusterSpec.model_validate(yaml.safe_load(text)).machines) for text in files] == [3, 3, 7, 4]


def test_a_lab_whose_ports_name_a_pool_is_found_without_its_file(state_directory: StateDirectory) -> None:
    spec = read("provider: docker, pools: {web: {}}, ports: '8080:web-1:80'")
    with LabRecord.locked(state_directory) as record:
        fixed_fields.save(spec, record)
    assert loader.parse_existing_spec(loader.load_file(), state_directory).provider == "docker"
    assert provider_for(spec, state_directory).find_machine("worker-1") == spec.machine("worker-1")
