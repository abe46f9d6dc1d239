"""A checkout, a zip file of the repository and the source distribution give the same wheel."""

import shutil
import sys
import tomllib
import zipfile
from pathlib import Path

from tests.support.install.wheel import ROOT, run

PAGE = "k8sfromscratch/tools/console/assets"


def test_all_sources_give_the_same_complete_wheel(tmp_path: Path) -> None:
    required = tomllib.loads((ROOT / "pyproject.toml").read_text())["build-system"]["requires"]
    run(
        sys.executable,
        "-m",
        "pip",
        "install",
        "--quiet",
        "--no-compile",
        "--target=tools",
        *required,
        "editables",
        folder=tmp_path,
    )

    def build(source: Path, target: str) -> Path:
        # The page is newer than its sources, so the build keeps it. `test_wheel` builds one.
        (source / "console/node_modules").mkdir(exist_ok=True)
        (source / "console/node_modules/.package-lock.json").touch()
        shutil.copytree(ROOT / PAGE, source / PAGE, copy_function=shutil.copyfile, dirs_exist_ok=True)
        run(sys.executable, "-m", "hatchling", "build", "-t", target, folder=source, PYTHONPATH=str(tmp_path / "tools"))
        return next(source.glob("dist/*.tar.gz" if target == "sdist" else "dist/*.whl"))

    run("git", "clone", "--quiet", ROOT, "checkout", folder=tmp_path)
    run("git", "archive", "-0", f"--output={tmp_path}/all.zip", "HEAD", folder=ROOT)
    shutil.unpack_archive(tmp_path / "all.zip", tmp_path / "zip")  # links become text files
    run("tar", "-xf", build(tmp_path / "checkout", "sdist"), folder=tmp_path)
    sources = tmp_path / "checkout", tmp_path / "zip", next(tmp_path.glob("k8sfromscratch-*"))
    wheels = [build(source, "wheel") for source in sources]
    assert len({wheel.read_bytes() for wheel in wheels}) == 1
    linked = run("git", "ls-files", "deploy.py", "Vagrantfile", "roles", "templates", "images", folder=ROOT).split()
    with zipfile.ZipFile(wheels[0]) as wheel:
        assert {f"k8sfromscratch/{name}" for name in (*linked, "nodes.lock")} <= set(wheel.namelist())
    for source in sources:  # as `make venv` does it
        build(source, "wheel:editable")
        assert all((source / "k8sfromscratch" / name).samefile(source / name) for name in linked)
