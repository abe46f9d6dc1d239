"""The command behind `make conformance`.

The folder `.conformance/COMMIT` contains `results.jsonl` and the logs. An interrupted run of the same commit continues with
the specs that have not passed yet. In a checkout without changes, the run writes its results to docs/conformance.md.
"""

import argparse
import asyncio
import hashlib
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path

import yaml

from k8sfromscratch import __version__
from k8sfromscratch.components.ingress.decisions.gateways.definitions import BUNDLE
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.table import provider_for
from tests.runners.conformance import (
    gateway_api,
    images,
    mirror,
    outside_client,
    page,
    selection,
    snapshot_controller,
    suite,
)
from tests.runners.conformance.batches import RESULTS, Runner
from tests.runners.conformance.program import Program
from tests.runners.conformance.suite import Result
from tests.support.provisioner.lab import csi_example
from tests.support.provisioner.lab.fixtures import Lab

DIRECTORY = ROOT / ".conformance"
LEFT_OUT = Path(__file__).with_name("left_out.yaml")
FAILING = Path(__file__).with_name("failing.yaml")
PROGRAMS = ("e2e.test", "kubectl", *images.PROGRAMS)


def read_version() -> str:
    """Returns the checkout's commit, followed by a hash of the changes if files differ from it.

    Without git, as in an unpacked archive, changes are unknown. The result then differs in each process.
    """
    if not (shutil.which("git") and (ROOT / ".git").exists()):
        return f"{__version__}+{os.getpid()}"

    def git(*words: str) -> bytes:
        return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, check=False).stdout

    commit, changes = (
        git("rev-parse", "--short", "HEAD").decode().strip(),
        git("diff", "HEAD", "--", ".", *(f":!{file.relative_to(ROOT)}" for file in (page.PAGE, page.APPENDIX))),
    )
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:8]}" if changes else commit


def parse_arguments(argv: Sequence[str]) -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(
        prog="python -m tests.runners.conformance",
        description="Run upstream's end-to-end tests on the lab. Unknown flags are passed on to e2e.test.",
    )
    parser.add_argument(
        "folder", type=Path, help=f"contains {', '.join(PROGRAMS)}; those of Kubernetes from one release"
    )
    parser.add_argument("--jobs", type=int, default=10, help="specs at a time, except serial ones (default: 10)")
    parser.add_argument("--limit-s", type=float, default=3600.0, help="time limit of a process (default: 3600)")
    parser.add_argument("--only", default="", metavar="REGEX", help="run only specs whose name contains this")
    parser.add_argument(
        "--gateway-api", action="store_true", help=f"run that suite instead, with {', '.join(gateway_api.PROGRAMS)}"
    )
    parser.add_argument("--once", action="store_true", help="do not repeat the specs that fail")
    parser.add_argument("--directory", type=Path, help="for the results (default: .conformance/COMMIT)")
    chosen, more = parser.parse_known_args(argv)
    needed = gateway_api.PROGRAMS if chosen.gateway_api else PROGRAMS
    if missing := [name for name in needed if not os.access(chosen.folder / name, os.X_OK)]:
        parser.error(f"{chosen.folder} lacks these programs of upstream: {', '.join(missing)}")
    return chosen, more


def read_results(directory: Path) -> list[Result]:
    file = directory / RESULTS
    return suite.read_results(file.read_text().splitlines()) if file.exists() else []


def run_on_lab(lab: Lab, runner: Runner, names: Sequence[str], chosen: argparse.Namespace) -> None:
    """SIGTERM ends the run as SIGINT does: the running specs remove their objects."""
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell lets its background jobs ignore it
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))
    built = images.build_images(chosen.folder, runner.directory / "images")
    snapshots = [name for name in names if snapshot_controller.SPECS in name]
    others = [name for name in names if name not in snapshots]
    needs_driver = any(csi_example.DRIVER in name for name in others)
    needs_address = any(outside_client.SPECS in name for name in others)
    with (
        mirror.serve_images(built, str(lab.spec.gateway)) as url,
        mirror.redirect_registries(lab.provider, runner.program.list_registries(), url),
        outside_client.use_outside_address(lab.spec) if needs_address else nullcontext(),
    ):
        with csi_example.installed_driver(lab) if needs_driver else nullcontext():
            asyncio.run(runner.run_all(others, chosen.jobs, repeats_failures=not chosen.once))
        with snapshot_controller.installed(lab) if snapshots else nullcontext():
            asyncio.run(runner.run_all(snapshots, chosen.jobs, repeats_failures=not chosen.once))


def run_gateway_api(lab: Lab, folder: Path, directory: Path, version: str) -> int:
    built = images.build_single_images(folder, directory / "images", gateway_api.PROGRAMS[1:])
    log = directory / "logs" / "gateway-api.log"
    with (
        mirror.serve_images(built, str(lab.spec.gateway)) as url,
        mirror.redirect_registries(lab.provider, [gateway_api.REGISTRY], url),
    ):
        results = gateway_api.run_suite(folder, lab.provider, log)
    names = [result.name for result in results]
    failed = suite.still_missing(names, results)
    print(*failed, f"{len(names) - len(failed)} of {len(names)} passed or were skipped. Log: {log}", sep="\n")
    write_pages(page.Run(version, BUNDLE, names, results, {}, yaml.safe_load(FAILING.read_text())))
    return 1 if failed or not names else 0


def write_pages(run: page.Run) -> None:
    if "+" not in run.commit:
        page.PAGE.write_text(page.update_page(page.PAGE.read_text(), run))
        page.APPENDIX.write_text(page.update_appendix(page.APPENDIX.read_text(), run))


def select_possible(lab: Lab, names: Sequence[str]) -> Sequence[str]:
    for pattern, needed in selection.list_impossible(lab):
        if impossible := [name for name in names if re.search(pattern, name)]:
            print(f"{len(impossible)} specs do not run, because they need a lab with {needed}")
            names = [name for name in names if name not in impossible]
    return names


def main(argv: Sequence[str]) -> int:
    chosen, more = parse_arguments(argv)
    provider = provider_for(load_spec(), StateDirectory.of_lab())
    if not provider.kubeconfig.exists():
        sys.exit("The specs need a lab: run `make lab`")
    lab = Lab(provider, chosen.folder / "kubectl")
    version = read_version()
    plugin = selection.name_plugin(lab)
    directory = (chosen.directory or DIRECTORY / version / plugin).absolute()
    if chosen.gateway_api:
        return run_gateway_api(lab, chosen.folder.absolute(), directory, version)
    program = Program.find(chosen.folder.absolute(), provider.kubeconfig, more)
    listed = [name for name in program.list_specs() if not plugin or re.search(selection.OF_PLUGINS, name)]
    left_out = yaml.safe_load(LEFT_OUT.read_text())
    names = select_possible(
        lab, [name for name in suite.select_specs(listed, left_out) if re.search(chosen.only, name)]
    )
    missing = suite.still_missing(names, read_results(directory))
    print(f"{len(names)} specs, {len(names) - len(missing)} are done already. Results: {directory}", flush=True)
    try:
        run_on_lab(lab, Runner(program, directory, chosen.limit_s), missing, chosen)
    except KeyboardInterrupt:
        print("Interrupted. Run the command again to continue.", file=sys.stderr)
        return 130
    results = read_results(directory)
    failed = suite.still_missing(names, results)
    print(f"{len(names) - len(failed)} of {len(names)} passed or were skipped")
    failing = yaml.safe_load(FAILING.read_text())
    write_pages(page.Run(version, program.read_release(), listed, results, left_out, failing, plugin))
    return 1 if failed else 0
