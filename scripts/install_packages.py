"""Installs Python packages with uv into the environment whose Python runs this program.

    .venv/bin/python scripts/install_packages.py --uv           installs pip, and uv as development.lock pins it
    .venv/bin/python scripts/install_packages.py ARGUMENT…      runs `uv pip install ARGUMENT…`

uv ignores the configuration of pip. But pip downloads uv and the packages of the machines, so users have configured their
index, proxy and certificates for pip. This program passes them on. It needs only the standard library.
"""

import ast
import ensurepip
import itertools
import os
import re
import subprocess
import sys
import sysconfig
import tempfile
import threading
import time
import zlib
from collections.abc import Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import url2pathname

LOCK = Path(__file__).resolve().parents[1] / "development.lock"
PIP = (sys.executable, "-m", "pip", "--disable-pip-version-check")
PYTHONS = ("3.11", "3.12", "3.13", "3.14")
"""The releases for which all pinned packages have wheels on Linux."""
SECTIONS = ("global", "install", ":env:")
"""The sections that `pip install` reads. Later ones override earlier ones."""
VARIABLES = {
    "index-url": "UV_INDEX_URL",
    "extra-index-url": "UV_EXTRA_INDEX_URL",
    "trusted-host": "UV_INSECURE_HOST",
    "timeout": "UV_HTTP_TIMEOUT",
    "client-cert": "SSL_CLIENT_CERT",
}
"""The variable of uv for a setting of pip. Other users of the host could read a URL's password in a command line."""
FAILED = (
    "The Python packages were not installed. Check this host's network, pip's index and proxy (`pip config list`), and"
    " the free space (`df -h`). Then run the command again to continue."
)
WITHOUT_WHEEL = re.compile(
    r"(?:Failed to (?:download and )?build `|Distribution `)([\w.-]+==[^`\s]+)|(\S+==\S+) has no (?:usable )?wheels"
)
"""uv's messages for a package that it could not compile, or that has neither a matching wheel nor a source."""
LINE_S = 15
"""The longest time without a sign of progress."""
TRUE = ("1", "true", "yes", "on", "y", "t")


def parse_settings(listing: str) -> dict[str, str]:
    """Returns the settings that apply to `pip install`, from the output of `pip config list`."""
    entries = re.findall(r"^([^.\n]+)\.([\w-]+)=(.*)$", listing, re.MULTILINE)
    settings = {}
    for wanted in SECTIONS:
        for section, name, literal in entries:
            if section == wanted and (value := ast.literal_eval(literal).strip()):
                settings[name.removeprefix("default-")] = value
    return settings


def build_variables(settings: Mapping[str, str], environment: Mapping[str, str]) -> dict[str, str]:
    """Returns the environment of uv. The user's variables for uv override the settings of pip."""
    # pip trusts the system's certificates, and searches all indexes for the best release.
    defaults = {"UV_SYSTEM_CERTS": "true", "UV_INDEX_STRATEGY": "unsafe-best-match"}
    for name, variable in VARIABLES.items():
        if name in settings:
            defaults[variable] = settings[name].replace("\n", " ")
    if "timeout" in settings:
        defaults["UV_HTTP_TIMEOUT"] = str(max(1, round(float(settings["timeout"]))))
    # pip skips a folder that does not exist, but uv would fail.
    if links := [link for link in map(os.path.expanduser, settings.get("find-links", "").split()) if is_present(link)]:
        defaults["UV_FIND_LINKS"] = ",".join(links)
    if "UV_DEFAULT_INDEX" in environment:
        defaults.pop("UV_INDEX_URL", None)
    variables = defaults | dict(environment)
    if proxy := settings.get("proxy"):
        variables |= dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"), proxy)
    if bundle := settings.get("cert") or environment.get("REQUESTS_CA_BUNDLE") or environment.get("CURL_CA_BUNDLE"):
        path = os.path.expanduser(bundle)
        variables["SSL_CERT_DIR" if os.path.isdir(path) else "SSL_CERT_FILE"] = path
    return variables


def is_present(link: str) -> bool:
    parts = urlsplit(link)
    if parts.scheme == "file":
        return os.path.exists(url2pathname(parts.path))
    return bool(parts.scheme) or os.path.exists(link)


def run_pip(command: Sequence[str | Path]) -> str:
    """Keeps pip's messages for a failure, because after Ctrl-C they are a traceback. Raises CalledProcessError."""
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def install_pip() -> None:
    """Installs the wheel of ensurepip. ensurepip itself needs seconds to compile modules that we never use."""
    folders = (sysconfig.get_config_var("WHEEL_PKG_DIR"), Path(ensurepip.__file__).with_name("_bundled"))
    wheel = next(wheel for folder in filter(None, folders) for wheel in sorted(Path(folder).glob("pip-*.whl")))
    options = (
        "--quiet",
        "--isolated",
        "--disable-pip-version-check",
        "--no-index",
        "--no-compile",
        "--ignore-installed",
    )
    run_pip([sys.executable, wheel / "pip", "install", *options, wheel])


def install_uv() -> None:
    if not Path(sysconfig.get_path("scripts"), "pip").exists():  # pip writes this file last
        install_pip()
    (pin,) = re.findall(r"^uv==.*\n(?: +--hash=.*\n)+", LOCK.read_text(), re.MULTILINE)
    with tempfile.NamedTemporaryFile("w", suffix=".txt") as file:
        file.write(pin)
        file.flush()
        run_pip([*PIP, "install", "--quiet", "--no-deps", "--require-hashes", "-r", file.name])


def read_settings() -> dict[str, str]:
    try:
        return parse_settings(run_pip([*PIP, "config", "list"]))
    except subprocess.CalledProcessError:
        install_pip()  # uv was interrupted while it replaced pip
        return parse_settings(run_pip([*PIP, "config", "list"]))


def install(arguments: Sequence[str]) -> None:
    """uv takes a half-written package for installed, so a file marks each installation until it has ended."""
    settings = read_settings()
    uv = Path(sysconfig.get_path("scripts"), "uv")
    command = [str(uv), "pip", "install", "--quiet", "--python", sys.executable, *arguments]
    if settings.get("no-index", "").lower() in TRUE:
        command.append("--no-index")
    # pip works without a home directory, but uv would fail to create its cache.
    if not ({"UV_CACHE_DIR", "XDG_CACHE_HOME"} & os.environ.keys() or os.access(os.path.expanduser("~"), os.W_OK)):
        command.append("--no-cache")
    unfinished = Path(sys.prefix, f"unfinished-{zlib.crc32(repr(arguments).encode()):x}")
    if unfinished.exists():
        command.append("--reinstall")
    unfinished.touch()
    environment = build_variables(settings, os.environ)
    print(
        subprocess.run(command, env=environment, stderr=subprocess.PIPE, text=True, check=True).stderr,
        end="",
        file=sys.stderr,
    )
    unfinished.unlink(missing_ok=True)


def explain(output: str) -> str:
    """Returns the cause of a failure of uv, and what to do."""
    match = WITHOUT_WHEEL.search(output)
    if match is None or "Failed to fetch" in output:
        return FAILED
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    if python in PYTHONS:
        remedy = "Install compilers for C, C++ and Rust, and the headers of Python. Then run the command again."
    else:
        remedy = f"Delete .venv, and run the command again with PYTHON=python{PYTHONS[-1]}."
    return (
        f"The Python packages were not installed: {match[1] or match[2]} has no wheel for Python {python} on"
        f" {sysconfig.get_platform()}, and cannot be compiled here. {remedy}"
    )


def report_time() -> None:
    for waited_s in itertools.count(LINE_S, LINE_S):
        time.sleep(LINE_S)
        print(f"Installing Python packages ({waited_s} s)", file=sys.stderr, flush=True)


def main(arguments: Sequence[str]) -> str | None:
    """Returns the message of a failure."""
    try:
        if arguments == ["--uv"]:
            install_uv()
        else:
            install(arguments)
    except KeyboardInterrupt:
        return "Interrupted. Run the command again to continue."
    except subprocess.CalledProcessError as error:
        return f"{error.stderr}{explain(error.stderr)}"
    except OSError as error:
        return f"{error}\n{FAILED}"
    return None


if __name__ == "__main__":
    threading.Thread(target=report_time, daemon=True).start()
    sys.exit(main(sys.argv[1:]))
