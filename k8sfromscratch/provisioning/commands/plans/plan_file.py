"""The file of `plan --out`, and its check by `apply --plan`.

It is JSON with the changes, the options, and what the plan is bound to. It has no value of a setting or of an object, and no
lines of `--diff`. `history.decisions.review` has the rules of the comparison.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from k8sfromscratch import __version__
from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands.plans.planning import Planned, Scope, plan_on_machines
from k8sfromscratch.provisioning.commands.selection import CONSENTS
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.history.decisions.review import Basis, Line, list_differences, list_unreviewed
from k8sfromscratch.provisioning.paths import read_user_text
from k8sfromscratch.provisioning.plan import THIS_HOST, Change, Plan
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster

KIND = "k8sfromscratch plan"
FORMAT = 1
LINES_MAX = 20
"""A refusal names this many differences."""


@dataclass(frozen=True)
class PlanFile:
    version: str
    cluster: str
    scope: Scope
    basis: Basis
    changes: tuple[Change, ...]
    items: tuple[str, ...] | None


def clear_output(path: Path) -> None:
    """Deletes an earlier plan, so that it cannot pass for the result of a command that fails. Raises SpecError."""
    if not path.parent.is_dir():
        raise SpecError(f"--out: the directory {path.parent} does not exist", code=Code.OUTPUT_PATH_UNUSABLE)
    if path.exists():
        if not path.is_file() or (path.stat().st_size and f'"kind": "{KIND}"'.encode() not in path.read_bytes()):
            raise SpecError(f"--out: {path} exists, and is no plan: name another file", code=Code.OUTPUT_PATH_UNUSABLE)
        path.unlink()


def write_plan(path: Path, name: str, scope: Scope, planned: Planned) -> None:
    assert planned.basis is not None
    saved = PlanFile(__version__, name, scope, planned.basis, _select_changes(planned.plan), planned.items)
    text = json.dumps({"kind": KIND, "format": FORMAT, **asdict(saved)}, indent=1)
    replace_file(path, f"{text}\n".encode(), 0o644)


def read_plan(path: Path) -> PlanFile:
    """Raises SpecError and OSError."""
    try:
        found = json.loads(read_user_text(path))
        if found["kind"] == KIND and found["version"] != __version__:
            raise SpecError(
                f"{path} is a plan of kfs {found['version']}, but this is {__version__}: make a new plan",
                code=Code.PLAN_OUTDATED,
            )
        saved = TypeAdapter(PlanFile).validate_python(found)
        if not saved.scope.consents.keys() <= {*CONSENTS}:
            raise ValueError("it has unknown options")
    except (ValueError, KeyError, TypeError):
        raise SpecError(
            f"--plan: {path} is damaged, or is no file of `kfs cluster plan --out`", code=Code.INVALID_ARGUMENTS
        ) from None
    return saved


def verify_plan(saved: PlanFile, cluster: ManagedCluster, bundle: Mapping[str, Any]) -> dict[str, Any]:
    """Plans again, and raises ProvisioningError if anything has changed.

    Returns the host data with which the deployment compares the inputs and the history again, after it has the lock.
    """
    if saved.cluster != cluster.name:
        raise SpecError(
            f"the plan is for the cluster {saved.cluster}, and the file for {cluster.name}", code=Code.OTHER_CLUSTER
        )
    present = plan_on_machines(cluster, saved.scope, bundle, with_basis=True)
    if present.plan.problems or present.basis is None:
        raise ProvisioningError("\n  - ".join(("the plan cannot be applied:", *present.plan.problems)))
    if reasons := list_reasons(saved, present.basis, _select_changes(present.plan)):
        title = Code.PLAN_OUTDATED.mark("the plan is outdated, and nothing was changed. Make and review a new one:")
        more = [f"and {len(reasons) - LINES_MAX} more"] if len(reasons) > LINES_MAX else []
        raise ProvisioningError("\n  - ".join((title, *reasons[:LINES_MAX], *more)))
    return {"reviewed_inputs": present.basis.inputs, "reviewed_deployment": present.basis.last}


def list_reasons(saved: PlanFile, basis: Basis, changes: tuple[Change, ...]) -> list[str]:
    """Returns what has changed since the plan."""
    reasons = []
    last = basis.last if saved.items is None else basis.last_complete
    if last != saved.basis.last:
        reasons.append(
            f"it follows deployment {saved.basis.last}, but the cluster has {last}: see `kfs cluster history`"
        )
    if basis.inputs != saved.basis.inputs:
        place = "" if saved.basis.last else ", or another computer has made the plan for a new cluster"
        reasons.append(f"the cluster file or a file that it names has changed{place}")
    reviewed = _list_lines(saved.changes)
    if saved.items is None:
        return reasons + list_differences(reviewed, _list_lines(changes))
    unreviewed = list_unreviewed(reviewed, saved.items, _list_lines(changes))
    if unreviewed and not reasons:
        reasons.append("only a plan without --kubeconfig can show these changes")
    return reasons + unreviewed


def _select_changes(plan: Plan) -> tuple[Change, ...]:
    """Another control host may apply the plan, and writes other files of its own."""
    return tuple(replace(change, diff="") for change in plan.changes if change.machine != THIS_HOST)


def _list_lines(changes: tuple[Change, ...]) -> list[Line]:
    return [(change.machine, change.action, change.subject, change.detail) for change in changes]
