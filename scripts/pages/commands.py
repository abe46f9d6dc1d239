"""Describes the commands of `kfs` from their parsers."""

import argparse
from collections.abc import Iterator

from k8sfromscratch.cli.main import COMMANDS, build_parser
from scripts.pages.markdown import escape, format_code, format_table


def find_commands(parser: argparse.ArgumentParser) -> Iterator[tuple[str, str, argparse.ArgumentParser]]:
    """Yields the words of each command, its description, and its parser. Commands with subcommands are left out."""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            descriptions = {choice.dest: choice.help or "" for choice in action._choices_actions}
            for name, command in action.choices.items():
                inner = list(find_commands(command))
                yield from inner or [(command.prog, descriptions.get(name, ""), command)]


def build_commands() -> str:
    text = ""
    for words, description, command in find_commands(build_parser(COMMANDS)):
        formatter = command._get_formatter()
        rows = (
            [
                format_code(", ".join(action.option_strings) or str(action.metavar or action.dest)),
                escape(formatter._expand_help(action) if action.help else ""),
            ]
            for action in command._actions
            if action.dest != "help"
        )
        table = format_table(("argument", "meaning"), rows) + "\n" if len(command._actions) > 1 else ""
        text += f"## {words}\n\n{escape(description[:1].upper() + description[1:])}.\n\n{table}"
    return text
