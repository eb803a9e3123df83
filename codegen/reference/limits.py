"""limits.md: fills the values of Rust constants into limits.template."""

import ast
import operator
import re
from pathlib import Path

from ..config import ConfigError
from ..markdown import page
from .sources import ROOT

# {FILE:CONSTANT}. FILE omits `crates/LAYER/`, `src/` and `.rs`; a crate alone means its limits.rs.
PLACEHOLDER = re.compile(r"\{([\w/-]+):(\w+)\}")
OPERATORS = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.Div: operator.floordiv,
    ast.LShift: operator.lshift,
}
BYTES = {"GiB": 1 << 30, "MiB": 1 << 20, "MB": 10**6, "KiB": 1 << 10, "bytes": 1}
MILLISECONDS = {"days": 86_400_000, "hours": 3_600_000, "minutes": 60_000, "seconds": 1_000, "ms": 1}
DURATION_UNITS = {"millis": "ms", "secs": "seconds", "mins": "minutes", "hours": "hours"}
# The unit of an integer constant is a word of its name, as in MESSAGE_BYTES_MAX.
NAME_UNITS = {unit.upper(): unit for unit in BYTES | MILLISECONDS} | {"SECS": "seconds", "MINS": "minutes"}
# A table row that describes a size or a duration. The group is its value.
MEASURED_ROW = re.compile(
    r"^\|[^|]*[ [](?:size|memory|space|length|duration|time|timeout|delay|interval|period|retention)\b[^|]*\|([^|]*)\|",
    re.IGNORECASE | re.MULTILINE,
)
BARE_NUMBER = re.compile(r"\d(?:\s*$|[,;.]\s| (?:and|or|to|per|for|with)\b)")


def render() -> str:
    template = Path(__file__).with_name("limits.template").read_text("utf-8")
    text = PLACEHOLDER.sub(lambda match: _value(_source_file(match[1]), match[2]), template)
    if malformed := re.search(r"\{.*", text):
        raise ConfigError(f"malformed placeholder in limits.template: {malformed[0]}")
    _check_units(text)
    return page("scripts/reference from codegen/reference/limits.template", "Limits", [text.strip()])


def _check_units(text: str) -> None:
    """Catches a size or duration whose constant has no unit in its name."""
    for row in MEASURED_ROW.finditer(text):
        if BARE_NUMBER.search(row[1]):
            raise ConfigError(f"missing unit in {row[0]}; add a word such as BYTES or SECS to the constant's name")


def _source_file(name: str) -> Path:
    crate, _, module = name.partition("/")
    (directory,) = ROOT.glob(f"crates/*/{crate}")
    return directory / f"src/{module or 'limits'}.rs"


def _value(path: Path, name: str) -> str:
    expression = _definition(path, name)
    unit = next((NAME_UNITS[word] for word in name.split("_") if word in NAME_UNITS), None)
    if duration := re.fullmatch(r"Duration::from_(\w+)\((.*)\)", expression):
        unit, expression = DURATION_UNITS[duration[1]], duration[2]
    number = _evaluate(path, expression)
    if unit is None:
        return f"{number:,}"
    units = BYTES if unit in BYTES else MILLISECONDS
    number *= units[unit]
    largest = next(each for each, size in units.items() if number % size == 0)
    number //= units[largest]
    return f"{number:,} {largest.removesuffix('s') if number == 1 and largest != 'ms' else largest}"


def _definition(path: Path, name: str) -> str:
    found: list[str] = re.findall(rf"^(?:pub\S* )?const {name}: \w+ =\s*([^;]+);", path.read_text("utf-8"), re.MULTILINE)
    if not found:
        raise ConfigError(f"{path.relative_to(ROOT)} has no constant {name}; update codegen/reference/limits.template")
    return re.sub(r" as \w+", "", found[0])


def _evaluate(path: Path, expression: str) -> int:
    """Evaluates integer arithmetic on literals and on constants of the same file."""
    match ast.parse(f"({expression.replace('::', '.')})", mode="eval").body:
        case ast.Constant(value=int(number)):
            return number
        case ast.Name(id=name):
            return _evaluate(path, _definition(path, name))
        case ast.BinOp(left=left, op=op, right=right) if type(op) in OPERATORS:
            return int(OPERATORS[type(op)](_evaluate(path, ast.unparse(left)), _evaluate(path, ast.unparse(right))))
    raise ConfigError(f"{path.relative_to(ROOT)}: cannot evaluate {expression}")
