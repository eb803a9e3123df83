"""Collects the licenses and notices of the third-party code in the binary, from the sources that Cargo builds."""

import json
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from packages.requirements import RequirementsError

ROOT = Path(__file__).resolve().parents[1]
LICENSE_FILE = re.compile(r"(?!.*\.rs$)((un)?licen[cs]e|copying|copyright|notice)", re.IGNORECASE)
# A crate that bundles a C library also contains these parts of it, which are not compiled and can have other licenses.
UNCOMPILED_DIRECTORIES = {"contrib", "examples", "programs", "tests"}
# For a component whose package has no license file.
STANDARD_TEXTS = {"Apache-2.0": ROOT / "LICENSE", "MIT": ROOT / "packages/MIT.txt"}
HEADER = """\
Levada's binary contains the following third-party software. Each text applies to the components that are listed above it.
The source code of a component is available from its repository.
"""
SEPARATOR = "=" * 80


@dataclass(frozen=True)
class Component:
    name: str
    # An SPDX expression.
    license: str
    repository: str
    authors: tuple[str, ...] = ()
    directory: Path | None = None

    def license_files(self) -> list[Path]:
        if not self.directory:
            return []
        files = (path for path in sorted(self.directory.rglob("*")) if LICENSE_FILE.match(path.name) and path.is_file())
        return [path for path in files if UNCOMPILED_DIRECTORIES.isdisjoint(path.relative_to(self.directory).parts)]

    def standard_text(self) -> Path:
        choices = re.split(r" OR |/", self.license)
        for name, path in STANDARD_TEXTS.items():
            if name in choices:
                return path
        raise RequirementsError(f"{self.name} has no license file; add the text of '{self.license}' to STANDARD_TEXTS in packages/notices.py")


OTHER_COMPONENTS = (
    Component("Rust standard library", "MIT OR Apache-2.0", "https://github.com/rust-lang/rust", ("The Rust Project Developers",)),
    Component("botocore's service models", "Apache-2.0", "https://github.com/boto/botocore", ("Amazon.com, Inc. or its affiliates",)),
    Component("uPlot", "MIT", "https://github.com/leeoniya/uPlot", directory=ROOT / "crates/tools/console/assets/vendor/uplot"),
)


def cargo(*arguments: str) -> str:
    return subprocess.run(["cargo", *arguments, "--locked", "--quiet"], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def linked_crates(triple: str) -> Iterator[Component]:
    """`cargo metadata` also lists the dependencies of tests and of disabled features, so `cargo tree` selects among them."""
    tree = cargo("tree", "--package=levada", "--edges=normal,no-proc-macro", "--prefix=none", f"--target={triple}")
    linked = {" ".join(line.split()[:2]) for line in tree.splitlines()}
    for package in json.loads(cargo("metadata", "--format-version=1", f"--filter-platform={triple}"))["packages"]:
        name = f"{package['name']} v{package['version']}"
        if name in linked and package["source"]:
            repository = package["repository"] or package["homepage"] or "Cargo's default registry"
            yield Component(name, package["license"] or "", repository, tuple(package["authors"]), Path(package["manifest_path"]).parent)


def third_party_notices(triple: str) -> str:
    """Prints each distinct text once."""
    users: dict[str, list[str]] = defaultdict(list)
    for component in sorted([*OTHER_COMPONENTS, *linked_crates(triple)], key=lambda component: component.name.lower()):
        line, files = f"{component.name} ({component.license}), {component.repository}", component.license_files()
        if not files and component.authors:
            line += f", by {', '.join(component.authors)}"
        for text in dict.fromkeys(path.read_text("utf-8", "replace").strip() for path in files or [component.standard_text()]):
            users[text].append(line)
    return HEADER + "".join("\n".join(["", SEPARATOR, *lines, "", text, ""]) for text, lines in users.items())
