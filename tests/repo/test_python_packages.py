"""Each target of the Makefile installs only the Python packages that it needs, with the user's settings for pip."""

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from unittest.mock import Mock

import pytest
from packaging.requirements import Requirement

from k8sfromscratch.provisioning.paths import ROOT
from scripts import install_packages
from scripts.install_packages import build_variables, parse_settings

FILE = tomllib.loads((ROOT / "pyproject.toml").read_text())
LARGE = {"kubernetes", "mypy", "playwright", "pyinfra", "pytest", "ruff", "sphinx"}


def list_requested(target: str, folder: Path) -> set[str]:
    """Returns the requirements of the extras and groups that the target installs into a new environment."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "MAKE", "MFLAGS"))}
    words = ["make", "--dry-run", f"PYTHON={sys.executable}", f"VENV={folder}/venv", target]
    commands = subprocess.check_output(words, cwd=ROOT, env=environment, text=True)
    lists = {"extra": FILE["project"]["optional-dependencies"], "group": FILE["dependency-groups"]}
    names: set[str] = set()
    for command in re.findall(r".*--constraints development.lock --require-hashes.*", commands):
        for kind, name in re.findall(r"--(extra|group)=(\w+)", command):
            names |= {Requirement(text).name for text in lists[kind][name]}
    assert not re.search(r"--requirements? development.lock", commands)
    return names


@pytest.mark.parametrize(
    ("target", "expected"),
    [
        ("up", set()),
        *((target, {"pyinfra"}) for target in ("tools", "lab", "lab-down", "box")),
        ("fix", {"ruff"}),
        ("docs", {"pyinfra", "pytest", "sphinx"}),
        ("test", {"pyinfra", "pytest"}),
        ("check", LARGE - {"sphinx"}),
        ("venv", LARGE),
    ],
)
def test_a_target_installs_only_what_it_needs(target: str, expected: set[str], tmp_path: Path) -> None:
    assert list_requested(target, tmp_path) & LARGE == expected


def test_make_up_installs_the_packages_for_real_containers(tmp_path: Path) -> None:
    """The guide to `kfs up` continues with `kfs up --runtime native` in the same environment."""
    assert "grpcio" in list_requested("up", tmp_path)


def test_make_venv_installs_every_group(tmp_path: Path) -> None:
    wanted = {Requirement(text).name for group in FILE["dependency-groups"].values() for text in group}
    assert wanted - list_requested("venv", tmp_path) == {"uv"}, "add the group to GROUPS in the Makefile"


def test_uv_gets_the_settings_of_pip(tmp_path: Path) -> None:
    file = tmp_path / "pip.conf"
    file.write_text(
        "[global]\nindex-url = https://global.example\ntimeout = 2.6\ncert = /our.pem\nproxy = http://proxy.example\n"
        f"find-links =\n  /missing\n  {tmp_path}\nextra-index-url =\n  https://a.example\n  https://b.example\n"
        "[install]\nindex-url = https://install.example\ntrusted-host = file.example\n"
        "[download]\nindex-url = https://download.example\n"
    )
    environment = {"PIP_CONFIG_FILE": str(file), "PIP_TRUSTED_HOST": "variable.example", "HOME": str(tmp_path)}
    listing = subprocess.check_output([sys.executable, "-m", "pip", "config", "list"], env=environment, text=True)
    expected = {
        "UV_INDEX_URL": "https://install.example",
        "UV_EXTRA_INDEX_URL": "https://a.example https://b.example",
        "UV_FIND_LINKS": str(tmp_path),
        "UV_INSECURE_HOST": "variable.example",
        "UV_HTTP_TIMEOUT": "3",
        "SSL_CERT_FILE": "/our.pem",
        "HTTPS_PROXY": "http://proxy.example",
    }
    assert build_variables(parse_settings(listing), {}).items() >= expected.items()


@pytest.mark.parametrize("variable", ["UV_INDEX_URL", "UV_DEFAULT_INDEX"])
def test_the_users_index_for_uv_wins(variable: str) -> None:
    variables = build_variables({"index-url": "https://pip.example"}, {variable: "https://uv.example"})
    assert "https://pip.example" not in variables.values()


def test_a_failed_installation_gives_advice_and_is_repeated_completely(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    uv = Mock(side_effect=[subprocess.CalledProcessError(1, "uv", stderr=""), Mock(stderr=""), Mock(stderr="")])
    monkeypatch.setattr(subprocess, "run", uv)
    monkeypatch.setattr(install_packages, "read_settings", dict)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    messages = [install_packages.main(["a"]) for _ in range(3)]
    assert messages == [install_packages.FAILED, None, None]
    assert ["--reinstall" in call.args[0] for call in uv.call_args_list] == [False, True, False]


@pytest.mark.parametrize(
    "output",
    [
        "error: Failed to build `k8sfromscratch @ file:///a`\n  cause: Failed to build `lmdb==3.0.0`",
        "  cause: Because lmdb==3.0.0 has no usable wheels and k8sfromscratch depends on lmdb==3.0.0, we can conclude",
    ],
)
def test_a_missing_wheel_is_not_blamed_on_the_network(output: str, monkeypatch: pytest.MonkeyPatch) -> None:
    message = install_packages.explain(output)
    assert "lmdb==3.0.0 has no wheel" in message and "network" not in message
    monkeypatch.setattr(install_packages, "PYTHONS", ("3.0",))
    assert "PYTHON=python3.0" in install_packages.explain(output)


def test_a_half_removed_pip_is_installed_again(tmp_path: Path) -> None:
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path], check=True)
    (packages,) = tmp_path.glob("lib/*/site-packages")
    (packages / "pip").mkdir()
    program = "from scripts.install_packages import read_settings; read_settings()"
    subprocess.run([tmp_path / "bin/python", "-c", program], cwd=ROOT, check=True)


def test_an_interrupted_installation_has_no_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(subprocess, "run", Mock(side_effect=KeyboardInterrupt))
    assert install_packages.main(["--uv"]) == "Interrupted. Run the command again to continue."
