"""Finds the files that a job's tests import or read, without running them."""

import ast
import re
from dataclasses import dataclass
from fnmatch import translate
from functools import cache, cached_property
from pathlib import Path

from runner.jobs import Job, Kind
from runner.paths import ROOT

# Those of tests/pytest.ini.
IMPORT_PATH = (ROOT / "tests", ROOT)
PYTEST_PLUGINS = (ROOT / "tests/support/panic_plugin.py", ROOT / "tests/support/released.py")
PATH_IN_PYTHON = re.compile(r"[\w.*-]*[./][\w./*-]+")
PATH_IN_RUST = re.compile(r'"(?:\.\./)+([\w./-]+)"')


@dataclass(frozen=True)
class Module:
    text: str
    imports: frozenset[Path]
    # The words in string literals that look like paths.
    paths: frozenset[str]


@dataclass(frozen=True)
class Sources:
    # The job's own tests.
    text: str
    # The modules that they import, directly or not.
    imported_text: str
    # Those modules, and the modules that pytest loads for the job.
    helpers: frozenset[str]
    paths: frozenset[str]

    def mentions(self, path: str) -> bool:
        """Returns whether a string literal names the file, its directory, or a pattern that matches it."""
        if any(path[start:] in self.paths for start in name_starts(path)):
            return True
        # Helpers open any page of a directory. A test passes them the page's name, unless it appends ".md" to a variable.
        is_named_in_full = path.endswith(".md") and ".md" not in self.paths
        return not is_named_in_full and bool(self.prefixes.match(path))

    @cached_property
    def prefixes(self) -> re.Pattern[str]:
        return re.compile("|".join(translate(f"{word}*") for word in self.paths if "/" in word) or "(?!)")


@cache
def name_starts(path: str) -> list[int]:
    """Returns the offset of each component."""
    return [0, *(match.end() for match in re.finditer("/", path))]


@cache
def parse(path: Path) -> Module:
    text = path.read_text("utf-8")
    try:
        nodes = list(ast.walk(ast.parse(text)))
    except SyntaxError:
        # The test run reports it.
        nodes = []
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    candidates: list[Path] = []
    paths: set[str] = set()
    for node in nodes:
        if isinstance(node, ast.Import):
            candidates += [base / alias.name.replace(".", "/") for alias in node.names for base in (*IMPORT_PATH, path.parent)]
        elif isinstance(node, ast.ImportFrom):
            for base in (path.parents[node.level - 1],) if node.level else (*IMPORT_PATH, path.parent):
                module = base / (node.module or "").replace(".", "/")
                candidates += [module, *(module / alias.name for alias in node.names)]
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in docstrings:
            words = [word.removeprefix("./") for word in PATH_IN_PYTHON.findall(node.value)]
            # A sentence only refers to a document.
            paths.update(word for word in words if " " not in node.value or not word.endswith(".md"))
    imports = {file for module in set(candidates) for file in (Path(f"{module}.py"), module / "__init__.py") if file.is_file()}
    return Module(text, frozenset(imports), frozenset(word for word in paths if "*" not in word or word[0].isalpha()))


def with_imports(files: list[Path]) -> set[Path]:
    found, pending = set(files), list(files)
    while pending:
        new = parse(pending.pop()).imports - found
        found |= new
        pending += new
    return found


@cache
def sources_of(job: Job) -> Sources:
    if job.package:
        paths = {path for text in job.package.sources.values() for path in PATH_IN_RUST.findall(text)}
        return Sources("", "", frozenset(), frozenset(paths))
    if job.kind not in (Kind.PYTEST, Kind.PROGRAM):
        return Sources("", "", frozenset(), frozenset())
    path = ROOT / job.path
    own = [path] if job.kind is Kind.PYTEST else sorted(path.glob("*.py"))
    shared = [ROOT / "tests" / job.suite / "conftest.py", *PYTEST_PLUGINS, ROOT / "tests/interop/with-node"]
    imported = with_imports(own)
    helpers = imported | with_imports([file for file in shared if file.is_file()])
    return Sources(
        text="\n".join(parse(file).text for file in own).lower(),
        imported_text="\n".join(parse(file).text for file in imported).lower(),
        helpers=frozenset(str(file.relative_to(ROOT)) for file in helpers),
        paths=frozenset().union(*(parse(file).paths for file in imported)),
    )


def everyday_functions(job: Job) -> list[str]:
    """Returns the names of a pytest file's test functions, except those that are visibly marked `slow`."""
    tree = ast.parse((ROOT / job.path).read_text("utf-8"), job.path)
    if any(isinstance(node, ast.Assign) and re.match(r"pytestmark = .*mark\.slow", ast.unparse(node)) for node in tree.body):
        return []
    functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef) and node.name.startswith("test")]
    return [node.name for node in functions if "pytest.mark.slow" not in map(ast.unparse, node.decorator_list)]
