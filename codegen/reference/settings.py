"""settings.md, from settings.toml. The keys are compared with those that the binary accepts."""

import json
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

from ..config import ConfigError, Table, check_keys
from ..markdown import code_list, page, section_link, table
from .sources import descriptions, levada

INTRODUCTION = """\
This page lists every setting of `levada serve`. The key `http.tls.listen` means `listen` in the `[http.tls]` table of the
configuration file. A [command-line option](cli.md#levada-serve) overrides an environment variable, which overrides the file.
In a variable, separate list items with commas.
The [configuration guide](../operations/configuration.md) has examples and describes the address formats."""


def render() -> str:
    sections = descriptions("settings")
    documented = {key for section in sections.values() for key in section["settings"]}
    with tempfile.TemporaryDirectory() as directory:
        accepted = set(_accepted_keys(Path(directory, "levada.toml"), "", documented))
    if accepted != documented:
        missing, unknown = sorted(accepted - documented), sorted(documented - accepted)
        raise ConfigError(f"in codegen/reference/settings.toml, add {missing} and remove {unknown}")
    blocks = [INTRODUCTION, ", ".join(map(section_link, sections))]
    for title, section in sections.items():
        rows = [_row(key, setting) for key, setting in section["settings"].items()]
        headings = ["Key", "Type", "Default", "Variable", "Description"]
        blocks += [f"## {title}", section.get("text", ""), table(headings, rows)]
    return page("scripts/reference from codegen/reference/settings.toml", "Settings", blocks)


def _accepted_keys(file: Path, table_name: str, documented: set[str]) -> Iterator[str]:
    """Reads a table's keys from the parser's error for an unknown key."""
    header = f"[[{table_name.removesuffix('[]')}]]" if table_name.endswith("[]") else f"[{table_name}]"
    file.write_text(f"{header if table_name else ''}\n_ = 0\n", "utf-8")
    error = levada("serve", "--config", file).stderr
    for name in re.findall(r"`(\w+)`", error.partition("unknown field `_`")[2]):
        key = f"{table_name}.{name}".lstrip(".")
        nested = [each for each in (key, f"{key}[]") if any(other.startswith(f"{each}.") for other in documented)]
        yield from _accepted_keys(file, nested[0], documented) if nested else [key]


def _row(key: str, setting: Table) -> list[str]:
    check_keys(key, setting, "type text default default_text variables example requires")
    default = f"`{json.dumps(setting['default'])}`" if "default" in setting else "unset"
    variables = setting.get("variables", [f"LEVADA_{key.upper().replace('.', '_')}"])
    default = setting.get("default_text", "{}").replace("{}", default)
    return [f"`{key}`", setting["type"], default, code_list(variables), setting["text"]]
