"""The calls of `Remote` for a diagnosis. The modules of `machine_tool` describe their results."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.core.backup_status import parse_status
from k8sfromscratch.core.lifecycle.keys import DUE, MACHINES, TAKEN
from k8sfromscratch.provisioning.connections.installation import Installed
from k8sfromscratch.provisioning.connections.shell import Shell, build_optional_call, checking_answer, convert
from k8sfromscratch.provisioning.model.decisions.observations import Clues, Examination

EXAMINE_S = 45


class DiagnosisCalls:
    _shell: Shell

    @checking_answer
    def examine(
        self, checks: Mapping[str, tuple[str, str]], ports: Sequence[tuple[str, int]], sysctls: Mapping[str, str]
    ) -> Examination | None:
        """`checks` are units with the words of their check. Returns None if the machine lacks our Python."""
        arguments = {"checks": checks, "ports": ports, "sysctls": sysctls, "records": (MACHINES, DUE, TAKEN)}
        output = self._shell.run_with_tool(build_optional_call("examination.read"), arguments, EXAMINE_S)
        found = json.loads(output.rpartition("\n")[2])
        return self._parse_examination(found) if found else None

    def _parse_examination(self, found: Mapping[str, Any]) -> Examination:
        """Leaves out what describes the cluster. `MasterRemote` adds that."""
        installed = convert(Installed, found["release"])
        derived = {
            "is_etcd_damaged": "is_damaged" in (found["etcd"] or {}),
            "changed_files": [*found["changed_files"], *filter(None, [installed.changed_file])],
            "release": installed.current,
            "bundle_date": installed.bundle_date,
            "unfinished": "restore" if found["is_restore_unfinished"] else installed.interrupted_command,
            "backup": parse_status(found["backup"]),
        }
        return convert(Examination, {**found, **derived, "etcd": None, "keys": None})

    @checking_answer
    def read_clues(self, units: Sequence[str]) -> Clues:
        return Clues(**self._shell.call("clues.read", EXAMINE_S, units=units))
