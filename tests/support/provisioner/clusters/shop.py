"""Follows the README of `examples/shop` in a copy of it, with only the installed wheel."""

import os
import shutil
import sys
from pathlib import Path
from xml.etree import ElementTree

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.docs_pages import blocks_of
from tests.support.plain_secrets import find_plain_secrets
from tests.support.programs import sops
from tests.support.provisioner.clusters.fixtures import Clusters, run
from tests.support.provisioner.clusters.versions import use_wheel

EXAMPLE = ROOT / "examples" / "shop"


def run_nightly_tests(clusters: Clusters, folder: Path, extras: str, timeout_s: float, **settings: object) -> None:
    """`settings` override those of the lab. The output is also in `folder`/output.log, while the commands run."""
    cluster = clusters.lab(
        provider=settings["provider"]
    )  # for its name, its addresses, and its removal after a failure
    use_wheel(cluster, folder / "venv", extras)
    run([sys.executable, "-m", "pip", "--quiet", f"--python={folder / 'venv'}", "install", "--no-compile", "pytest"])
    copy = shutil.copytree(EXAMPLE, folder / "shop")
    settings |= {"name": cluster.name, "machine_cidr": cluster.values["machine_cidr"]}
    variables = {name: text for name, text in cluster.environment.items() if not name.startswith(("PYTHON", "PYTEST"))}
    variables |= {f"LAB_{field.upper()}": str(value) for field, value in settings.items()}
    variables["PATH"] = os.pathsep.join((str(folder / "venv/bin"), variables["PATH"], str(sops.find_folder("sops"))))
    commands = "".join(block.text for block in blocks_of((copy / "README.md").read_text()) if block.language == "sh")
    script = f"set -eo pipefail\n{{\n{commands}}} 2>&1 | tee ../output.log"
    output = run(["bash", "-c", script], cwd=copy, env=variables, timeout_s=timeout_s).stdout

    suite = ElementTree.parse(copy / "reports/junit.xml").find("testsuite")
    assert [suite.get(count) for count in ("tests", "failures", "errors", "skipped")] == ["2", "0", "0", "0"], output
    assert not cluster.directory.exists()
    decrypt = """sops decrypt --extract '["data"]["password"]' passwords/staging.yaml | base64 --decode"""
    password = run(["sh", "-c", decrypt], cwd=copy, env=variables | {"SOPS_AGE_KEY_FILE": "../shop.key"}).stdout
    assert len(password) == 32 and find_plain_secrets([password], [copy], {"the output": output}) == []
    for key, opens in (("bucket", True), ("shop", False)):
        with_key = variables | {"SOPS_AGE_KEY_FILE": f"../{key}.key"}
        found = run(["sh", "-c", "sops decrypt bucket.env || :"], cwd=copy, env=with_key).stdout
        assert ("YOUR_SECRET" in found) == opens, "the job `plan` has only shop.key"
