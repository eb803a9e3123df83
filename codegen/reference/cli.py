"""cli.md, from the command tree that `levada manual` exports."""

import json
import re
import tempfile
import textwrap
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from ..config import ConfigError, Table
from ..markdown import code_list, page, section_link, sentence, table
from .sources import levada

# An option that this many commands define identically is described once.
SHARED_COMMANDS_MIN = 6


class Option(NamedTuple):
    name: str
    syntax: str
    description: str


def render() -> str:
    with tempfile.TemporaryDirectory() as directory:
        levada("manual", directory).check_returncode()
        root = json.loads(Path(directory, "commands.json").read_text("utf-8"))
    commands = list(_descendants(root))
    shared: dict[str, Option] = {}
    for option, count in Counter(option for command in commands for option in _options(command)).most_common():
        if count >= SHARED_COMMANDS_MIN and option.name.startswith("--"):
            shared.setdefault(option.name, option)
    blocks = [
        "This page lists every `levada` command and option. Each command also accepts `--help` and `--version`.\n"
        "The [command-line guide](../guides/cli.md) explains how commands find their endpoint and credentials.",
        _index(root),
        "## Shared options",
        "Each command's section lists the shared options that the command accepts.",
        _option_table(sorted(shared.values())),
    ]
    for command in commands:
        blocks += _section(command, set(shared.values()))
    return page("scripts/reference from the help texts in crates/cli", "Commands", blocks)


def _descendants(command: Table) -> Iterator[Table]:
    for child in command["commands"]:
        yield child
        yield from _descendants(child)


def _index(command: Table) -> str:
    rows = [(section_link(each["name"]), _prose(each["about"].split("\n\n")[0])) for each in command["commands"]]
    return table(["Command", "Description"], rows)


def _section(command: Table, shared: set[Option]) -> Iterator[str]:
    yield f"{'#' * len(command['name'].split())} {command['name']}"
    yield _prose(command["about"])
    options = list(_options(command))
    if options or not command["commands"]:
        usage = "\n".join(line.strip() for line in command["usage"].removeprefix("Usage:").splitlines())
        yield f"```text\n{usage}\n```"
    if own := [option for option in options if option not in shared]:
        yield _option_table(own)
    if names := [option.name for option in options if option in shared]:
        yield f"{section_link('Shared options')}: {code_list(names)}."
    # Indented lines are examples or aligned lists.
    for number, part in enumerate(re.split(r"((?:^  .*\n?)+)", command["after_help"] or "", flags=re.MULTILINE)):
        if number % 2:
            yield f"```text\n{textwrap.dedent(part).rstrip()}\n```"
        elif part.strip():
            yield _prose(part).replace(":.", ":")
    if command["commands"]:
        yield _index(command)


def _option_table(options: list[Option]) -> str:
    return table(["Option", "Description"], [(option.syntax, option.description) for option in options])


def _options(command: Table) -> Iterator[Option]:
    for argument in command["arguments"]:
        syntax = argument["syntax"]
        if syntax in ("--help", "--version"):
            continue
        if not argument["help"]:
            raise ConfigError(f"`{command['name']} {syntax}` has no help text")
        parts = [_prose(re.sub(r"\.?\s*\[default: (.*)\]", r". Default: \1", argument["help"]))]
        if argument["takes_value"] and argument["values"]:
            values = (f"`{name}` ({text.rstrip('.')})" if text else f"`{name}`" for name, text in argument["values"])
            parts.append(f"Values: {', '.join(values)}.")
        if argument["takes_value"] and any(argument["defaults"]):
            parts.append(f"Default: {code_list(argument['defaults'])}.")
        if argument["variable"]:
            parts.append(f"Variable: `{argument['variable']}`.")
        short = [f"-{argument['short']}"] if argument["short"] and syntax.startswith("--") else []
        aliases = [f"--{alias}" for alias in argument["aliases"] or []]
        yield Option(syntax.split()[0], code_list([*short, syntax, *aliases]), " ".join(parts))


def _prose(text: str) -> str:
    """Formats the URLs, options and variables of a help text as code."""
    literal = r"`[^`]*`|(\w+://[^\s,;)]*[^\s,;).]|(?<![\w-])--\w[\w-]*|(?<![$/])\b[A-Z]+_[A-Z0-9_]+\*?)"
    return sentence(re.sub(literal, lambda match: f"`{match[1]}`" if match[1] else match[0], text))
