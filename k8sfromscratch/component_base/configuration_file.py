"""Reads the YAML configuration files that flags name."""

from pathlib import Path

from k8sfromscratch.core.configuration import ConfigurationError


def read_content(path: Path) -> bytes:
    """Reads the file. Raises ConfigurationError if that fails."""
    try:
        return path.read_bytes()
    except OSError as error:
        raise ConfigurationError(f"{path}: {error.strerror}") from error


def decode_yaml(content: bytes) -> object:
    """Parses YAML. Raises ConfigurationError if the content is not valid YAML."""
    import yaml

    from k8sfromscratch.api.encoding import yaml_limits

    try:
        return yaml_limits.load_with_libyaml(content)
    except yaml_limits.LimitError as error:
        raise ConfigurationError(f"the YAML is too large: {error}") from error
    except (yaml.YAMLError, ValueError) as error:
        # The parser's message is left out because it quotes the file, which may contain keys.
        mark = getattr(error, "problem_mark", None)
        place = f": line {mark.line + 1}, column {mark.column + 1}" if mark else ""
        if (
            isinstance(error, yaml.composer.ComposerError)
            and error.context == "expected a single document in the stream"
        ):
            raise ConfigurationError(f"the file contains several YAML documents{place}") from error
        raise ConfigurationError(f"the file is not YAML{place}") from error
