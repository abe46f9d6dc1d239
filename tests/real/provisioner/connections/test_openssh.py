"""Our options for ssh override the user's configuration only if a deployment needs that. OpenSSH judges the result."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.connections.openssh import SshError, build_command, quote_path


@pytest.fixture
def resolve(needs: Callable[..., None], tmp_path: Path) -> Callable[..., dict[str, str]]:
    needs("ssh")

    def read_options(configuration: str, **options: str) -> dict[str, str]:
        (tmp_path / "config").write_text(configuration)
        words = [*build_command("machine", options, str(tmp_path / "config")), "-G", "machine"]
        lines = subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()
        return dict(line.partition(" ")[::2] for line in lines)

    return read_options


def test_defaults_apply_last(resolve: Callable[..., dict[str, str]]) -> None:
    def select(options: dict[str, str]) -> tuple[str, ...]:
        return tuple(options[name] for name in ("user", "port", "stricthostkeychecking"))

    lines = "User admin\nPort 2222\nStrictHostKeyChecking ask\n"
    assert select(resolve(f"Host other\n{lines}")) == ("root", "22", "accept-new")
    assert select(resolve(f"Host machine\n{lines}")) == ("admin", "2222", "ask")
    assert select(resolve(lines, user="file", port="23")) == ("file", "23", "ask")


def test_options_for_interactive_sessions_do_not_apply(resolve: Callable[..., dict[str, str]]) -> None:
    options = resolve("RemoteCommand tmux\nRequestTTY force\nLocalForward 8080 localhost:80\nControlPersist 1h\n")
    assert not {"remotecommand", "localforward"} & options.keys()
    assert (options["requesttty"], options["controlpersist"]) == ("false", "no")


def test_a_path_can_contain_any_character(resolve: Callable[..., dict[str, str]]) -> None:
    assert resolve("", userknownhostsfile=quote_path('/a "b"/100%h'))["userknownhostsfile"] == '/a "b"/100%h'


def test_an_invalid_configuration_is_an_error_with_its_line(resolve: Callable[..., dict[str, str]]) -> None:
    with pytest.raises(SshError, match="config: line 2: Bad configuration option: nonsense"):
        resolve("User a\nNonsense yes\n")
