"""Reads etcd's flags from the command line, the environment and a configuration file.

    --data-dir=x              has precedence
    ETCD_DATA_DIR=x           applies if the flag is not set
    --config-file=etcd.yaml   replaces all other flags and variables; its keys are the flags' names

Unknown variables ETCD_… are logged and ignored, because container images and service managers set some.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.etcd.config import EtcdFlags

PREFIX = "ETCD_"
SECTIONS = {"client-transport-security": "", "peer-transport-security": "peer-"}
"""Sections of the configuration file, with the prefix of the flags in them."""


def read_flags(argv: Sequence[str], environ: Mapping[str, str]) -> tuple[EtcdFlags, list[str]]:
    """Returns the flags and warnings to log. Raises FlagError."""
    known = {PREFIX + field.upper(): field for field in EtcdFlags.fields}
    given = EtcdFlags.read(argv)
    warnings = [
        f"unrecognized environment variable {name}={value}"
        for name, value in sorted(environ.items())
        if name.startswith(PREFIX) and name not in known
    ]
    set_by_environment: dict[str, list[str]] = {}
    for name, field in known.items():
        value = environ.get(name, "")
        if not value:
            continue
        if field in given:
            warnings.append(f"recognized environment variable {name}, but unused: shadowed by corresponding flag")
        else:
            set_by_environment[field] = [value]
    try:
        flags = EtcdFlags.from_texts({**set_by_environment, **given})
    except FlagError as error:
        raise FlagError(f"{error}{' (flags or environment variables)' if set_by_environment else ''}") from error
    if flags.config_file:
        return EtcdFlags.parse(read_config_file(Path(flags.config_file))), warnings
    return flags, warnings


def read_config_file(path: Path) -> list[str]:
    """Converts a configuration file to command line arguments. Raises FlagError."""
    try:
        content = yaml_limits.load(path.read_text())
    except (OSError, UnicodeDecodeError, yaml.YAMLError) as error:
        raise FlagError(f"cannot read --config-file {path}: {error}".replace("\n", " ")) from error
    if not isinstance(content, dict):
        raise FlagError(f"--config-file {path} must contain a mapping of flags to values")
    words = []
    for key, value in content.items():
        if key in SECTIONS and isinstance(value, dict):
            words += [_format_flag(f"{SECTIONS[key]}{below}", each) for below, each in value.items()]
        elif value is not None:
            words.append(_format_flag(str(key), value))
    return words


def _format_flag(name: str, value: Any) -> str:
    if isinstance(value, dict):
        raise FlagError(f"--config-file: {name} must not be a mapping")
    if isinstance(value, bool):
        return f"--{name}={str(value).lower()}"
    return f"--{name}={','.join(map(str, value)) if isinstance(value, list) else value}"
