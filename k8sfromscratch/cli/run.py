"""The command line `kfs run`."""

import argparse
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from k8sfromscratch.native_runtime.specification import Mount

ROOT = Path("/var/lib/kfs/containers")
NOT_STARTED = 125
"""The exit code with which Docker reports that the container did not start."""
_UNITS = {"k": 1 << 10, "m": 1 << 20, "g": 1 << 30}


def add_parser(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    run = commands.add_parser(
        "run",
        help="run a program in a container, without a container daemon; needs root",
        description="Runs a program in a container, and deletes the container when the program ends.",
    )
    run.add_argument("-i", "--interactive", action="store_true", help="connect the standard input")
    run.add_argument("-t", "--tty", action="store_true", help="create a terminal")
    run.add_argument("--rm", action="store_true", help="as in Docker; every container is deleted at its end anyway")
    run.add_argument("-e", "--env", action="append", default=[], metavar="NAME[=VALUE]", help="set a variable")
    run.add_argument(
        *("-v", "--volume"),
        action="append",
        default=[],
        type=_mount,
        metavar="SOURCE:TARGET[:ro]",
        help="show a file or directory of this machine in the container",
    )
    run.add_argument("-u", "--user", default="", metavar="USER[:GROUP]", help="user of the program")
    run.add_argument("-w", "--workdir", default="", metavar="DIR", help="working directory")
    run.add_argument("-m", "--memory", default=0, type=_size, metavar="SIZE", help="memory limit, such as 64m")
    run.add_argument(
        "--network",
        choices=("host", "none"),
        default="host",
        help="use this machine's network, or only a loopback interface (default: %(default)s)",
    )
    run.add_argument(
        "--root", type=Path, default=ROOT, help="directory of images and containers (default: %(default)s)"
    )
    run.add_argument("image", metavar="IMAGE", help="name of an image, or an archive from `docker save`")
    run.add_argument("arguments", nargs=argparse.REMAINDER, metavar="COMMAND", help="default: that of the image")


def add_root(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--root", type=Path, default=ROOT, help="directory of images and containers (default: %(default)s)"
    )


def run(arguments: argparse.Namespace) -> int:
    """Returns the exit code of the program in the container."""
    from k8sfromscratch.native_runtime.images import ImageError, ImageStore
    from k8sfromscratch.native_runtime.run import RunError, RunOptions, find_image, run_container

    if os.geteuid() != 0:
        print("kfs: containers need root: run the command with sudo", file=sys.stderr)
        return NOT_STARTED
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= 2:
        pass  # a closed input or output, whose number another file would get
    os.close(descriptor)
    options = RunOptions(
        command=arguments.arguments,
        environment=_variables(arguments.env),
        mounts=arguments.volume,
        user=arguments.user,
        working_dir=arguments.workdir,
        memory_bytes=arguments.memory,
        has_host_network=arguments.network == "host",
        has_terminal=arguments.tty,
        has_stdin=arguments.interactive,
    )
    try:
        return run_container(arguments.root, find_image(ImageStore(arguments.root), arguments.image), options)
    except ImageError as error:
        print(f"kfs: {error}", file=sys.stderr)
    except RunError as error:
        print(f"kfs: {error}", file=sys.stderr)
        return error.code or NOT_STARTED
    except OSError as error:
        print(f"kfs: {error.filename or arguments.root}: {error.strerror}", file=sys.stderr)
    return NOT_STARTED


def _variables(entries: list[str]) -> list[str]:
    """A name without a value passes on the variable of this process, if it exists. Docker does the same."""
    known = [entry for entry in entries if "=" in entry or entry in os.environ]
    return [entry if "=" in entry else f"{entry}={os.environ[entry]}" for entry in known]


def _mount(text: str) -> "Mount":
    from k8sfromscratch.native_runtime.specification import Mount

    source, _, rest = text.partition(":")
    target, _, mode = rest.partition(":")
    if not source or not target.startswith("/") or mode not in ("", "ro", "rw"):
        raise argparse.ArgumentTypeError(f"{text!r} is not SOURCE:TARGET or SOURCE:TARGET:ro with an absolute target")
    if not target.strip("/."):
        raise argparse.ArgumentTypeError("the target cannot be /, because the files of the image are there")
    if not Path(source).exists():
        raise argparse.ArgumentTypeError(f"{source} does not exist")
    return Mount(str(Path(source).resolve()), target, is_readonly=mode == "ro")


def _size(text: str) -> int:
    number, unit = (text[:-1], text[-1:].lower()) if text[-1:].lower() in _UNITS else (text, "")
    if not number.isdigit() or not int(number):
        raise argparse.ArgumentTypeError(f"{text!r} is not a size such as 64m")
    return int(number) * _UNITS.get(unit, 1)
