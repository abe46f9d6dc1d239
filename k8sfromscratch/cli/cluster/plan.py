"""`kfs cluster plan`: lists what `apply` would change. It runs `pyinfra --dry`, which writes the plan to a file."""

import argparse
import os
import re
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path

from k8sfromscratch.cli.cluster import selection
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.provisioning.plan import Plan

HAS_CHANGES = 4
"""Exit code. The lower ones have other meanings in all subcommands."""
_HOST_LINE = re.compile(r"^\s*\[@\w+/([^]]+)\] +(?!Connected$)(.+)$", re.MULTILINE)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_cluster_arguments(parser)
    parser.add_argument("--diff", action="store_true", help="show the changed lines of files, without secrets")
    parser.add_argument("--prune", action="store_true", help="show what `apply --prune` would do")
    selection.add_discard_volumes(parser)
    selection.add_limit(parser)
    selection.add_bundle(parser)
    parser.add_argument("--exit-code", action="store_true", help=f"exit with {HAS_CHANGES} if there are changes")
    selection.add_json(parser)


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    machines, is_any_running = cluster.plan_machines(prunes=arguments.prune)
    if arguments.limit:
        plan = _run_dry(cluster, arguments)
    else:
        plan = _run_dry(cluster, arguments) if is_any_running else Plan()
        # The roles also report the machines that wait for a confirmation.
        subjects = {f"machine {change.machine}" for change in machines}
        others = [change for change in plan.changes if change.subject not in subjects]
        plan = replace(plan, changes=tuple(dict.fromkeys((*machines, *others))))
    print(plan.dump_json() if arguments.json else "\n".join(plan.format_lines()))
    if plan.problems:
        return selection.FAILED
    return HAS_CHANGES if plan.changes and arguments.exit_code else 0


def _run_dry(cluster: selection.ManagedCluster, arguments: argparse.Namespace) -> Plan:
    """Raises LabError if pyinfra ends without a plan."""
    from k8sfromscratch.provisioning.runner.events import build_fatal_event

    data = {"prune": arguments.prune, "discard_volumes": arguments.discard_volumes}
    bundle = selection.read_bundle(arguments, cluster)
    # Without --config, pyinfra would execute a config.py next to the cluster file, which may be any program.
    options = ["--dry", "--yes", f"--config={os.devnull}", *["--diff"] * arguments.diff]
    pyinfra = cluster.build_pyinfra(limit=arguments.limit, options=options)
    with tempfile.TemporaryDirectory(prefix="kfs-plan-") as directory:
        file = Path(directory, "plan.json")
        done = subprocess.run(
            pyinfra.build_command([selection.DEPLOY], {"plan_file": file, **data, **bundle}),
            cwd=pyinfra.cwd,
            env=pyinfra.build_environment() | {"TMPDIR": directory},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            check=False,
        )
        plan = Plan.parse_json(file.read_text()) if file.exists() else None
    if plan is None or (done.returncode != 0 and not plan.problems):
        cause = build_fatal_event(done.stdout).cause
        # Only the log has the reasons why no machine could be reached.
        if "No hosts remaining" in cause and (reasons := _HOST_LINE.findall(done.stdout)):
            cause = "\n".join(("no machine can be read:", *(f"  {name}: {text}" for name, text in reasons)))
        raise LabError(cause)
    return plan
