"""The calls that read or change the whole cluster: its keys, etcd and the API. Only a master has them.

A worker's `Remote` lacks these methods, so no procedure can take a worker's answer for the state of the cluster.
"""

import base64
import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from pathlib import Path
from typing import IO, Any, NamedTuple

from k8sfromscratch.components.backup.config import HandOver
from k8sfromscratch.core.lifecycle.keys import KeySet, format_key_set, parse_key_set
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.connections import installation
from k8sfromscratch.provisioning.connections.api_calls import ApiCalls
from k8sfromscratch.provisioning.connections.diagnosis_calls import EXAMINE_S
from k8sfromscratch.provisioning.connections.installation import MasterInstallation
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.connections.shell import checking_answer
from k8sfromscratch.provisioning.connections.volume_calls import CHUNK_MIB, FETCH_S
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File, archive, build_write_commands
from k8sfromscratch.provisioning.model.decisions.observations import Examination, PodTestPlan, PodTestResult
from k8sfromscratch.provisioning.model.decisions.topology import Etcd

JOIN_S = 600
POD_TEST_S = 480
"""The sum of the test's own time limits, with some room for slow webhooks."""
TRANSFER_S = 1800


class StoreMember(NamedTuple):
    endpoint: str
    revision: int
    has_quorum: bool


class MasterRemote(ApiCalls, Remote):
    @staticmethod
    def trust(remote: Remote) -> "MasterRemote":
        """Returns these calls for the same connection. The cluster file or its record must name the machine as a master."""
        return remote if isinstance(remote, MasterRemote) else MasterRemote(remote._shell)

    @checking_answer
    def read_master_installation(self, *, with_nodes: bool = True, with_release: bool = True) -> MasterInstallation:
        state = self._read_state(with_nodes=with_nodes, with_release=with_release)
        return installation.parse_master_installation(*state)

    # The diagnosis

    def _parse_examination(self, found: Mapping[str, Any]) -> Examination:
        keys = parse_key_set(found["keys"]) if found["keys"] else None
        etcd = installation.parse_etcd(found["etcd"] or {})
        return replace(super()._parse_examination(found), etcd=etcd, keys=keys)

    def read_cluster_objects(self, namespaces: Sequence[str]) -> dict[str, Any]:
        return dict(self._shell.call("cluster_objects.read", EXAMINE_S, namespaces=namespaces))

    def test_pods(self, plan: PodTestPlan) -> PodTestResult:
        return PodTestResult(**self._shell.call("pod_test.run", POD_TEST_S, plan=asdict(plan)))

    # The keys

    def read_keys(self) -> KeySet | None:
        """Returns a master's copy of the cluster's keys, or None if it has no copy or a damaged one."""
        with suppress(ValueError):
            return parse_key_set(self.read_text(layout.KEYS))
        return None

    def write_keys(self, keys: KeySet) -> None:
        self._shell.run_step("write_keys", stdin=format_key_set(keys), timeout_s=60)

    # The members of etcd: `machine_tool.members` describes these steps

    def read_members(self) -> Etcd | None:
        """Returns None if this machine's member has no quorum."""
        return installation.parse_etcd(self._shell.call("members.describe"))

    def add_member(self, address: str) -> str:
        return str(self._shell.call("members.add", address=address))

    def promote_member(self, member: int) -> None:
        self._shell.call("members.promote", member=member)

    def move_member(self, member: int, address: str) -> None:
        self._shell.call("members.move", member=member, address=address)

    def elect_member(self, member: int, leader_address: str) -> None:
        self._shell.call("members.elect", member=member, leader_address=leader_address)

    def remove_member(self, member: int) -> None:
        self._shell.call("members.remove", member=member)

    def start_member(self, files: Sequence[File], variables: Mapping[str, str]) -> None:
        """Writes the member's files and unit, and restarts it. Only this start has the variables."""
        first_start = File(layout.ETCD_FIRST_START, "".join(f"{name}={value}\n" for name, value in variables.items()))
        # systemd has read the variables when `restart` returns.
        steps = [
            *build_write_commands([*files, first_start]),
            "systemctl daemon-reload",
            "systemctl restart etcd.service",
        ]
        command = f"trap '' HUP; trap 'rm -f {first_start.path}' EXIT; umask 022; {' && '.join(steps)}"
        self._shell.run(command, stdin=archive([*files, first_start]))

    def wait_for_member(self) -> None:
        self._shell.call("members.wait", JOIN_S)

    def compact_store(self) -> None:
        self._shell.call("members.compact")

    def defragment_member(self) -> None:
        self._shell.call("members.defragment")

    def clear_space_alarm(self) -> None:
        self._shell.call("members.clear_space_alarm")

    def discard_member(self) -> None:
        """Stops the member, and moves its data into a folder `removed-TIME`."""
        self._shell.run_step("discard_member")

    # The cluster's data: `machine_tool.store` and `steps.sh` have these steps

    def select_store_member(self) -> StoreMember:
        return StoreMember(**self._shell.call("store.select_member"))

    def download_snapshot(self, endpoint: str, output: IO[bytes]) -> str:
        """Returns the text of the configuration that decrypts the snapshot's Secrets. Needs the lock."""
        file = f"{layout.STATE}/snapshot.db"
        try:
            encryption = self._shell.call("store.save_snapshot", TRANSFER_S, file=file, endpoint=endpoint)
            self.download(file, output)
        finally:
            self._shell.succeeds(f"rm -f {file}")
        return str(encryption)

    def read_store_content(self, access: Mapping[str, Any] | None = None) -> dict[str, Any]:
        return dict(self._shell.call("store.read_content", TRANSFER_S, access=access))

    def stage_data(self, database: Path) -> None:
        """Uploads a compressed database beside the present one. Removes it after a failure."""
        self._shell.run_step("begin_staging")
        try:
            with database.open("rb") as source:
                while chunk := source.read(CHUNK_MIB * 2**20):
                    self._shell.run_step("stage_chunk", stdin=base64.b64encode(chunk).decode())
            self._shell.run_step("end_staging", timeout_s=TRANSFER_S)
        except StepFailed:
            with suppress(StepFailed):
                self._shell.run_step("cancel_staging")
            raise

    def use_staged_data(self) -> None:
        self._shell.run_step("use_staged_data")

    @checking_answer
    def hand_over_copies(self, request: HandOver) -> dict[str, str]:
        """Returns the new holder of each volume's scheduled copies."""
        command = f"{layout.PYTHON} -m k8sfromscratch.components.backup.hand_over"
        return dict(json.loads(self._shell.run(command, stdin=request.model_dump_json(), timeout_s=FETCH_S)))

    def block_deployments(self) -> None:
        self._shell.run_step("block_deployments")

    def allow_deployments(self) -> None:
        self._shell.run_step("allow_deployments")
