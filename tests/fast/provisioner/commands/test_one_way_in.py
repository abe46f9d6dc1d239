"""`kfs cluster`, `make lab` and pyinfra's inventory read the same lab from a file and LAB_*, and have the same rules.

The machines are entries in the lab's record, and a function replaces pyinfra.
"""

import io
import json
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.cli.main import build_parser
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.cluster_file import LAB_FILE, RECORDED_HEADER, ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory, list_names
from k8sfromscratch.provisioning.providers import fixed_fields, loader
from k8sfromscratch.provisioning.providers.inventory import open_lab
from k8sfromscratch.provisioning.providers.nspawn.provider import NspawnProvider
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.private import protect_lab
from k8sfromscratch.provisioning.providers.record import LabRecord, MachineRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.runner.run import Outcome, Pyinfra
from tests.support.checks.error_codes import naming

FILE = f"--file={LAB_FILE}"
DOWN = ("destroy", FILE, "--yes", "--if-exists")


class Host:
    """The control host. `deployed` has the settings that each run of pyinfra has read."""

    def __init__(self, root: Path) -> None:
        self.lab = StateDirectory(root / ".lab")
        self.deployed: list[ClusterSpec] = []
        self.stopped: list[tuple[str, bool]] = []

    def list_machines(self) -> list[str]:
        return sorted(LabRecord.load(self.lab).machines)

    def deploy(self, pyinfra: Pyinfra) -> Outcome:
        variables = pyinfra.build_environment()
        spec = loader.load_spec(environ=variables)
        state_directory = StateDirectory.of_lab(variables)
        self.deployed.append(spec)
        for machine in spec.machines:
            create_machine(NspawnProvider(spec, state_directory), machine)
        (state_directory.path / "admin.kubeconfig").touch()
        return Outcome(0)


def create_machine(provider: NspawnProvider, machine: MachineSpec) -> None:
    with LabRecord.locked(provider.state_directory) as record:
        fixed_fields.save(provider.spec, record)
        record.machines[machine.name] = MachineRecord(root=str(provider.state_directory.machines / machine.name))


@pytest.fixture(autouse=True)
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    host = Host(tmp_path)
    monkeypatch.delenv("VAGRANT_DOTFILE_PATH", raising=False)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sys.stdin", io.StringIO())
    monkeypatch.setattr(paths, "ROOT", tmp_path)
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path / "clusters")
    monkeypatch.setattr(Pyinfra, "run", lambda pyinfra, *_: host.deploy(pyinfra))
    monkeypatch.setattr(NspawnProvider, "check_programs", lambda _: None)
    monkeypatch.setattr(NspawnProvider, "needs_image_build", lambda _: False)
    monkeypatch.setattr(NspawnProvider, "ensure", create_machine)
    monkeypatch.setattr(NspawnProvider, "recover", lambda _: pytest.fail("it searches for machines"))
    monkeypatch.setattr(
        NspawnProvider, "_stop_machine", lambda _, name, power_off: host.stopped.append((name, power_off))
    )
    return host


def kfs(*words: str, **variables: str) -> int:
    with pytest.MonkeyPatch.context() as patch:
        for name, value in variables.items():
            patch.setenv(name, value)
        arguments = build_parser(["cluster"]).parse_args(["cluster", *words])
        return int(arguments.run_subcommand(arguments))


@pytest.mark.parametrize("file", ["cluster.yaml", LAB_FILE])
def test_a_variable_overrides_the_file_at_every_door(host: Host, file: str | Path) -> None:
    Path("cluster.yaml").write_text("workers: 2\n")
    Path("registries/docker.io").mkdir(parents=True)
    Path("registries/docker.io/hosts.toml").write_text('[host."https://mirror.example.com"]')
    variables = {"LAB_WORKERS": "1", "LAB_REGISTRIES": "registries", "LAB_POOLS": "{db: {count: 1}}"}
    assert kfs("apply", f"--file={file}", **variables) == 0
    (deployed,) = host.deployed
    assert [machine.name for machine in deployed.machines] == ["master-1", "worker-1", "db-1"]
    assert deployed.registries == str(Path("registries").absolute())
    inventory = open_lab(variables | {"KFS_LAB_FILE": str(file)})
    assert inventory.provider.spec.model_dump() == deployed.model_dump()
    assert inventory.provider.state_directory == StateDirectory.find("kfs")


def test_the_variables_do_not_change_own_machines() -> None:
    Path("cluster.yaml").write_text("name: mine\nmasters: [{name: m, address: 192.0.2.1}]\n")
    variables = {"LAB_NAME": "other", "LAB_WORKERS": "3", "KFS_LAB_DIR": "elsewhere"}
    file = loader.load_file(Path("cluster.yaml"), variables)
    assert file == ClusterFile.read(Path("cluster.yaml"))
    assert loader.find_state_directory(file, variables) == StateDirectory.find("mine")


def test_the_name_selects_the_lab_with_the_overrides_of_its_last_deployment(host: Host) -> None:
    kfs("apply", FILE, LAB_NAME="one", LAB_WORKERS="1", LAB_MONITORING="true")
    assert (host.lab.path / "admin.kubeconfig").exists()
    kfs("apply", "--name=one")
    kfs("apply", "--name=one", LAB_WORKERS="3")
    kfs("apply", "--name=one", LAB_WORKERS="4", LAB_NAME="another")
    assert [(spec.workers, spec.monitoring) for spec in host.deployed] == [(1, True), (1, True), (3, True), (3, True)]


def test_the_lab_loses_no_machine_without_an_agreement(host: Host, capsys: pytest.CaptureFixture[str]) -> None:
    kfs("apply", FILE)
    assert kfs("apply", FILE, LAB_WORKERS="1") == selection.NOT_CONFIRMED
    assert host.list_machines() == ["master-1", "worker-1", "worker-2"]
    printed = capsys.readouterr()
    assert "`LAB_WORKERS=1 make lab PRUNE=yes` removes the rest" in printed.out
    assert "--yes" not in printed.err, "make has no such option"
    assert kfs("apply", FILE, "--prune", LAB_WORKERS="1") == 0
    assert host.list_machines() == ["master-1", "worker-1"]


def test_no_door_changes_the_lab_of_another_file_without_an_agreement(host: Host) -> None:
    kfs("apply", FILE)
    Path("other.yaml").write_text("workers: 3\n")
    assert kfs("apply", "--file=other.yaml", KFS_LAB_FILE="other.yaml") == selection.NOT_CONFIRMED
    with pytest.raises(SpecError, match=naming(Code.OTHER_FILE)):
        open_lab({"KFS_LAB_FILE": "other.yaml"})
    with pytest.raises(SpecError, match=naming(Code.OTHER_FILE)):
        kfs("destroy", "--file=other.yaml", "--yes", KFS_LAB_DIR=".lab")
    assert len(host.deployed) == 1 and len(host.list_machines()) == 3


def test_the_advice_repeats_the_selection_of_the_cluster(capsys: pytest.CaptureFixture[str]) -> None:
    Path("a b.yaml").write_text("name: one\n")
    Path("other.yaml").write_text("name: one\n")
    kfs("apply", "--file=a b.yaml")
    kfs("apply", "--file=a b.yaml", LAB_WORKERS="1")
    assert "`LAB_WORKERS=1 kfs cluster apply -f 'a b.yaml' --prune`" in capsys.readouterr().out
    kfs("apply", "--name=one", LAB_WORKERS="1")
    assert "`LAB_WORKERS=1 kfs cluster apply --name one --prune`" in capsys.readouterr().out
    kfs("apply", "--file=other.yaml")
    assert "`kfs cluster apply -f other.yaml --yes`" in capsys.readouterr().out


@pytest.mark.parametrize("variables", [{"KFS_LAB_DIR": ".lab"}, {"LAB_NAME": "kfs"}], ids=str)
@pytest.mark.parametrize("command", ["apply", "plan", "stop"])
def test_the_variables_of_a_lab_lead_no_other_file_to_it(host: Host, command: str, variables: Any) -> None:
    kfs("apply", FILE)
    Path("other.yaml").write_text("name: other\n")
    with pytest.raises(SpecError, match=naming(Code.OTHER_FILE, *variables)):
        kfs(command, "--file=other.yaml", **variables)
    assert len(host.deployed) == 1 and host.stopped == []


@pytest.mark.parametrize("is_edited", [False, True])
def test_make_lab_down_never_resets_own_machines(is_edited: bool) -> None:
    file = Path("own.yaml")
    file.write_text("name: mine\nmasters: [{name: m, address: 192.0.2.1}]\n")
    ClusterFile.read(file).save(StateDirectory.find("mine").applied_file)
    if is_edited:
        file.write_text("name: mine\n")
    with pytest.raises(SpecError, match=naming(Code.WRONG_KIND_OF_CLUSTER)):
        kfs("destroy", "--file=own.yaml", "--yes", "--if-exists", KFS_LAB_FILE="own.yaml")


def test_a_variable_cannot_make_own_machines_of_a_lab() -> None:
    with pytest.raises(SpecError, match=naming(Code.WRONG_KIND_OF_CLUSTER, "LAB_PROVIDER")):
        kfs("plan", FILE, LAB_PROVIDER="ssh")


@pytest.mark.parametrize(
    "name",
    [
        "thesis",
        ".git",
        "cluster.yaml",
        "cluster.yaml.original",
        "admin.kubeconfig",
        "record.json",
        "pki",
        "ssh",
        "logs",
    ],
)
def test_no_door_uses_a_directory_with_the_users_files(name: str) -> None:
    file = Path("precious", name)
    file.parent.mkdir()
    file.touch()
    for words in (DOWN, ("apply", FILE), ("boot", FILE)):
        with pytest.raises(SpecError, match=naming(Code.INVALID_ARGUMENTS, name)):
            kfs(*words, KFS_LAB_DIR="precious")
    with pytest.raises(SpecError, match=naming(Code.INVALID_ARGUMENTS, name)):
        open_lab({"KFS_LAB_DIR": "precious"})
    assert list(file.parent.iterdir()) == [file]


def test_a_directory_belongs_to_the_lab_from_its_first_file() -> None:
    """pyinfra's process creates the SSH keys without the lock of `kfs cluster`, and can be killed afterwards."""
    protect_lab(StateDirectory(Path("first")))
    assert kfs(*DOWN, KFS_LAB_DIR="first") == 0
    assert not Path("first").exists()


def test_a_lab_that_pyinfra_has_created_with_release_0_37_1_keeps_its_directory(host: Host) -> None:
    spec = ClusterSpec(workers=0)
    create_machine(NspawnProvider(spec, host.lab), spec.machines[0])
    (host.lab.path / "up.lock").unlink()
    assert host.lab.list_foreign_entries() == []


def test_a_lab_of_release_0_37_1_is_upgraded_and_removed(host: Host) -> None:
    spec = ClusterSpec(name="old", workers=1)
    for machine in spec.machines:
        create_machine(NspawnProvider(spec, host.lab), machine)
    recorded = ClusterFile(host.lab.applied_file, f"{RECORDED_HEADER}0123abcd\nname: old\nworkers: 1\n")
    recorded.save(host.lab.applied_file)
    host.lab.register("old")
    assert kfs("apply", FILE, LAB_NAME="old", LAB_WORKERS="1") == 0
    assert ClusterFile(host.lab.applied_file).original == LAB_FILE
    assert kfs(*DOWN) == 0
    assert not host.lab.path.exists() and list_names() == []


def test_a_cluster_that_the_labs_file_has_created_under_its_name_is_found(host: Host) -> None:
    """Release 0.37.1 did that for `kfs cluster apply -f inventories/lab.yaml`."""
    ClusterFile.read(LAB_FILE).save(StateDirectory.find("kfs").applied_file)
    kfs("apply", FILE)
    assert (paths.CLUSTERS_DIR / "kfs/admin.kubeconfig").exists() and not host.lab.path.exists()


@pytest.mark.parametrize("has_copy", [True, False])
@pytest.mark.parametrize(
    "variables",
    [
        {},
        {"LAB_PROVIDER": "libvirt", "LAB_MACHINE_CIDR": "10.99.0.0/24"},
        {"LAB_PROVIDER": "xen"},
        {"LAB_PROVIDER": "ssh"},
        {"LAB_WORKERS": "many"},
        {"LAB_MONITORNG": "true"},
    ],
    ids=str,
)
def test_the_lab_is_removed_whatever_the_variables_contain(host: Host, variables: Any, has_copy: bool) -> None:
    kfs("apply", FILE, LAB_NAME="mine", LAB_WORKERS="0")
    if not has_copy:
        host.lab.applied_file.unlink()
    assert kfs(*DOWN, **variables) == 0
    assert host.stopped == [("master-1", True)] and not host.lab.path.exists()


def test_the_removal_succeeds_without_a_lab(host: Host) -> None:
    assert kfs(*DOWN) == 0
    assert kfs("destroy", "--name=unknown", "--if-exists") == 0
    host.lab.logs.mkdir(parents=True)
    assert kfs(*DOWN) == 0 and not host.lab.path.exists()


def test_vagrants_cluster_is_not_the_lab_of_make(host: Host) -> None:
    kfs("apply", FILE)
    assert loader.find_state_directory(loader.load_file(environ={"LAB_PROVIDER": "vagrant"})).path.parts[-2:] == (
        ".vagrant",
        "cluster",
    )
    assert kfs(*DOWN, LAB_PROVIDER="vagrant") == 0
    assert len(host.list_machines()) == 3


@pytest.mark.parametrize("is_shared", [False, True], ids=["apply", "boot"])
def test_a_lab_cannot_be_removed_while_it_is_created(host: Host, is_shared: bool) -> None:
    """Without the lock, `destroy` would miss the objects that the other command creates at the same time."""
    kfs("apply", FILE)
    with host.lab.lock(is_shared=is_shared), pytest.raises(ProvisioningError, match=naming(Code.COMMAND_RUNNING)):
        kfs(*DOWN)
    assert len(host.list_machines()) == 3


def test_machines_boot_and_lose_their_power_without_a_cluster(host: Host, capsys: pytest.CaptureFixture[str]) -> None:
    with host.lab.lock(is_shared=True):  # another machine boots at the same time
        assert kfs("boot", FILE, "--json", "worker-3", LAB_WORKERS="3") == 0
        (machine,) = json.loads(capsys.readouterr().out)["machines"]
        assert kfs("stop", FILE, "--power-off", "worker-3") == 0
    assert (machine["address"], machine["key"]) == ("10.72.1.103", str(host.lab.ssh_key))
    assert (host.list_machines(), host.stopped, host.deployed) == (["worker-3"], [("worker-3", True)], [])
    assert list_names() == [], "the user's cluster on these machines can have the lab's name"
    with pytest.raises(SpecError, match=naming(Code.UNKNOWN_MACHINE, "worker-9")):
        kfs("boot", FILE, "worker-9")
