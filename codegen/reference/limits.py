"""limits.md: fills the values of Rust constants into limits.template."""

import ast
import operator
import re
from pathlib import Path

from ..config import ConfigError
from ..markdown import page
from .sources import ROOT

# {FILE:CONSTANT UNIT}. FILE omits `crates/LAYER/`, `src/` and `.rs`; a crate alone means its limits.rs. The unit is optional.
PLACEHOLDER = re.compile(r"\{([\w/-]+):(\w+)(?: (\w+))?\}")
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


def render() -> str:
    template = Path(__file__).with_name("limits.template").read_text("utf-8")
    text = PLACEHOLDER.sub(lambda match: _value(_source_file(match[1]), match[2], match[3]), template)
    if malformed := re.search(r"\{.*", text):
        raise ConfigError(f"malformed placeholder in limits.template: {malformed[0]}")
    return page("scripts/reference from codegen/reference/limits.template", "Limits", [text.strip()])


def _source_file(name: str) -> Path:
    crate, _, module = name.partition("/")
    (directory,) = ROOT.glob(f"crates/*/{crate}")
    return directory / f"src/{module or 'limits'}.rs"


def _value(path: Path, name: str, unit: str | None) -> str:
    expression = _definition(path, name)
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
