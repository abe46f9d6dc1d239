"""A command of `kfs` is a module and a line of `COMMANDS`. Only the chosen command is imported."""

import argparse
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from k8sfromscratch import KUBERNETES_VERSION, __version__
from k8sfromscratch.cli.main import COMMANDS, main

ROOT = Path(__file__).resolve().parents[3]


def test_a_module_and_a_line_add_a_command(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def run(arguments: argparse.Namespace) -> int:
        print(f"hello {arguments.name}")
        return 7

    module = SimpleNamespace(add_arguments=lambda parser: parser.add_argument("name"), run=run)
    monkeypatch.setitem(sys.modules, "k8sfromscratch.cli.greet", module)
    monkeypatch.setitem(COMMANDS, "greet", ("cli.greet", "print a greeting"))
    assert main(["greet", "version"]) == 7
    assert capsys.readouterr().out == "hello version\n"
    with pytest.raises(SystemExit, match="0"):
        main(["--help"])
    assert "print a greeting" in capsys.readouterr().out


def test_the_flag_prints_the_same_versions_as_the_command(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="0"):
        main(["--version"])
    assert main(["version"]) == 0
    assert capsys.readouterr().out == f"kfs {__version__}, Kubernetes {KUBERNETES_VERSION}\n" * 2


@pytest.mark.parametrize("name", COMMANDS)
def test_each_command_has_its_help(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="0"):
        main([name, "--help"])
    assert capsys.readouterr().out.startswith(f"usage: kfs {name} ")


@pytest.mark.parametrize("name", ["run", "version"])
def test_command_loads_with_the_standard_library_and_without_other_commands(name: str) -> None:
    code = f"""
import atexit, sys
from k8sfromscratch.cli.main import main
atexit.register(lambda: print(*sys.modules, file=sys.stderr))
main([{name!r}, "--help"])
"""
    done = subprocess.run([sys.executable, "-S", "-c", code], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    loaded = done.stderr.split()
    assert [each for each, (module, _) in COMMANDS.items() if f"k8sfromscratch.{module}" in loaded] == [name]
