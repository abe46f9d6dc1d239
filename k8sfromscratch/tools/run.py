"""`kfs run`: runs a program in a container of `native_runtime`. Needs only the standard library."""

import argparse
import os
import sys
from pathlib import Path

from k8sfromscratch import command_options
from k8sfromscratch.native_runtime.images import ImageError, ImageStore
from k8sfromscratch.native_runtime.run import RunError, RunOptions, find_image, run_container
from k8sfromscratch.native_runtime.specification import Mount

NOT_STARTED = 125
"""The exit code with which Docker reports that the container did not start."""
_UNITS = {"k": 1 << 10, "m": 1 << 20, "g": 1 << 30}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.description = "Runs a program in a container, and deletes the container when the program ends."
    parser.add_argument("-i", "--interactive", action="store_true", help="connect the standard input")
    parser.add_argument("-t", "--tty", action="store_true", help="create a terminal")
    parser.add_argument("--rm", action="store_true", help="as in Docker; every container is deleted at its end anyway")
    parser.add_argument("-e", "--env", action="append", default=[], metavar="NAME[=VALUE]", help="set a variable")
    parser.add_argument(
        *("-v", "--volume"),
        action="append",
        default=[],
        type=_mount,
        metavar="SOURCE:TARGET[:ro]",
        help="show a file or directory of this machine in the container",
    )
    parser.add_argument("-u", "--user", default="", metavar="USER[:GROUP]", help="user of the program")
    parser.add_argument("-w", "--workdir", default="", metavar="DIR", help="working directory")
    parser.add_argument("-m", "--memory", default=0, type=_size, metavar="SIZE", help="memory limit, such as 64m")
    parser.add_argument(
        "--network",
        choices=("host", "none"),
        default="host",
        help="use this machine's network, or only a loopback interface (default: %(default)s)",
    )
    command_options.add_root(parser)
    parser.add_argument("image", metavar="IMAGE", help="name of an image, or an archive from `docker save`")
    parser.add_argument("arguments", nargs=argparse.REMAINDER, metavar="COMMAND", help="default: that of the image")


def run(arguments: argparse.Namespace) -> int:
    """Returns the exit code of the program in the container."""
    if os.geteuid() != 0:
        print("kfs: containers need root: run the command with sudo", file=sys.stderr)
        return NOT_STARTED
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= 2:
        pass  # a closed input or output, whose number another file would get
    os.close(descriptor)
    container = RunOptions(
        command=command_options.drop_separator(arguments.arguments),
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
        return run_container(arguments.root, find_image(ImageStore(arguments.root), arguments.image), container)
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


def _mount(text: str) -> Mount:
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
