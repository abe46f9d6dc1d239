from importlib import import_module
from pathlib import Path

import pytest

from k8sfromscratch.component_base.flags import Duration, FlagError, Flags, flag
from k8sfromscratch.provisioning.paths import ROOT


def _check_no_spaces(value: str) -> None:
    if " " in value:
        raise ValueError("has a space in it")


class Example(Flags):
    """An example of flags."""

    name: str = flag(check=_check_no_spaces, description="a name")
    count: int = flag(3, ge=1, description="a number")
    leader_elect: bool = flag(True, description="a switch")
    urls: list[str] = flag([], description="a list")
    node_labels: dict[str, str] = flag({}, description="pairs")
    limit: int | None = flag(None, description="an optional number")


class Timed(Flags):
    period: Duration = flag(1.0, description="a time")


def test_flags_have_the_forms_of_upstream() -> None:
    flags = Example.parse(
        [
            "--name=a",
            "--count",
            "7",
            "--leader-elect=false",
            "--urls=x,y",
            "--urls",
            "z",
            "--node-labels=a=b,c=d",
            "--limit=5",
        ]
    )
    assert flags == Example(
        name="a", count=7, leader_elect=False, urls=["x", "y", "z"], node_labels={"a": "b", "c": "d"}, limit=5
    )


def test_a_boolean_flag_without_a_value_is_true_and_consumes_no_argument() -> None:
    assert Example.parse(["--leader-elect", "--name", "a"]).leader_elect is True


def test_a_generated_command_line_is_parsed_as_the_same_flags() -> None:
    flags = Example(name="a", count=9, leader_elect=False, urls=["x", "y"], node_labels={"k": "v"}, limit=1)
    assert Example.parse(flags.argv()) == flags


@pytest.mark.parametrize(
    ("argv", "said"),
    [
        ([], "--name is required"),
        (["--name"], "flag needs an argument: --name"),
        (["--name=a", "--nmae=b"], "unknown flag: --nmae"),
        (["--name=a", "--leader_elect"], "unknown flag: --leader_elect"),
        (["--name=a", "extra"], "unexpected argument 'extra'"),
        (["--name=a", "--count=zero"], "invalid value for --count"),
        (["--name=a", "--count=0"], "invalid value for --count"),
        (["--name=a b"], "invalid value for --name: has a space in it (given: 'a b')"),
        (["--name=a", "--leader-elect=maybe"], "'maybe' is neither true nor false"),
        (["--name=a", "--node-labels=x"], "'x' is not of the form key=value"),
    ],
)
def test_errors_name_the_flag(argv: list[str], said: str) -> None:
    with pytest.raises(FlagError) as caught:
        Example.parse(argv)
    assert said in str(caught.value) and "\n" not in str(caught.value)


def test_help_names_every_flag(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        Example.parse(["--help"])
    shown = capsys.readouterr().out
    assert "--leader-elect" in shown and "(default 'true')" in shown and "(required)" in shown


@pytest.mark.parametrize(
    ("text", "seconds"), [("15s", 15), ("1m30s", 90), ("500ms", 0.5), ("2h", 7200), ("7", 7), ("0.5", 0.5)]
)
def test_durations_are_in_gos_format_or_seconds(text: str, seconds: float) -> None:
    assert Timed.parse([f"--period={text}"]).period == seconds


def test_an_invalid_duration_is_rejected() -> None:
    with pytest.raises(FlagError, match="not a duration such as 40s"):
        Timed.parse(["--period=soon"])


def test_help_shows_durations_with_their_unit() -> None:
    assert "a time (default '1s')" in Timed.help()


class Verbose(Flags):
    v: int = flag(0, description="a level")


@pytest.mark.parametrize("argv", [["-v=4"], ["-v", "4"], ["-v4"], ["--v=4"]])
def test_a_flag_with_one_letter_can_have_one_dash(argv: list[str]) -> None:
    assert Verbose.parse(argv).v == 4


class OneDash(Example):
    accepts_one_dash = True


def test_one_dash_is_enough_for_programs_that_use_gos_package_flag() -> None:
    assert OneDash.parse(["-name", "a", "-count=7", "--limit", "5"]) == OneDash(name="a", count=7, limit=5)
    with pytest.raises(FlagError, match="unexpected argument '-name': flags start with --"):
        Example.parse(["-name", "a"])
    with pytest.raises(SystemExit) as ended:
        OneDash.parse(["-help"])
    assert ended.value.code == 0


@pytest.mark.parametrize(
    "path", sorted((ROOT / "k8sfromscratch/components").rglob("config.py")), ids=lambda path: path.parent.name
)
def test_each_type_of_a_flag_has_a_validator(path: Path) -> None:
    module = import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))
    for each in vars(module).values():
        if isinstance(each, type) and issubclass(each, Flags):
            with pytest.raises(ValueError, match="unknown"):
                each(unknown=1)


def test_objects_share_no_default() -> None:
    Example(name="a").urls.append("x")
    assert Example(name="b").urls == []
