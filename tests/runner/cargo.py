"""The workspace's packages, and the Cargo commands that reuse the build of `cargo quick`."""

import json
import re
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path

from runner.errors import RunnerError
from runner.paths import ROOT

# Equal to the options of the `quick` alias. Cargo unifies features among the selected packages, so `levada` is always selected.
QUICK = ("--locked", "--profile", "quick", "--package", "levada", "--no-default-features", "--features", "levada/test-features")
# The release profile, with assertions and overflow checks in the workspace's crates only, so that many dependencies need no rebuild.
CHECKED_RELEASE = (
    *("--locked", "--release", "--package", "levada"),
    *(f"--config=profile.release.{check}=true" for check in ("debug-assertions", "overflow-checks")),
    *(f'--config=profile.release.package."*".{check}=false' for check in ("debug-assertions", "overflow-checks")),
)
TEST_ATTRIBUTE = re.compile(r"#\[(?:tokio::)?test\b")


# Compared by identity, which makes it a fast key for caches.
@dataclass(frozen=True, eq=False)
class Package:
    name: str
    # Relative to the repository.
    directory: str
    dependencies: tuple[str, ...]
    dev_dependencies: tuple[str, ...]
    # The kind and name of each target that Cargo tests.
    targets: tuple[tuple[str, str], ...]

    @cached_property
    def sources(self) -> dict[Path, str]:
        return {path: path.read_text("utf-8") for path in (ROOT / self.directory).rglob("*.rs")}

    @cached_property
    def test_options(self) -> tuple[str, ...]:
        """Selects the targets that contain tests. Cargo would compile the others a second time, only to find none."""
        source_directory = ROOT / self.directory / "src"
        has_unit_tests = any(TEST_ATTRIBUTE.search(text) for path, text in self.sources.items() if source_directory in path.parents)
        tested = [(kind, name) for kind, name in self.targets if kind == "test" or has_unit_tests]
        return tuple("--lib" if kind == "lib" else f"--{kind}={name}" for kind, name in tested)


@cache
def packages() -> dict[str, Package]:
    try:
        command = ["cargo", "metadata", "--no-deps", "--format-version", "1"]
        output = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    except FileNotFoundError:
        raise RunnerError("cargo is not on PATH; install rustup from https://rustup.rs") from None
    except subprocess.CalledProcessError:
        raise RunnerError("cargo metadata failed; correct the error above") from None
    found = {}
    for package in json.loads(output)["packages"]:
        local = [dependency for dependency in package["dependencies"] if "path" in dependency]
        found[package["name"]] = Package(
            name=package["name"],
            directory=str(Path(package["manifest_path"]).parent.resolve().relative_to(ROOT)),
            dependencies=tuple(dependency["name"] for dependency in local if dependency["kind"] != "dev"),
            dev_dependencies=tuple(dependency["name"] for dependency in local if dependency["kind"] == "dev"),
            targets=tuple((target["kind"][0], target["name"]) for target in package["targets"] if target["test"]),
        )
    return found


@cache
def linked_packages(name: str) -> frozenset[str]:
    """Returns a package and its transitive dependencies in the workspace."""
    return frozenset({name}).union(*map(linked_packages, packages()[name].dependencies))


def test_command(tested: Iterable[Package]) -> list[str]:
    options = (option for package in tested for option in (f"--package={package.name}", *package.test_options))
    return ["cargo", "test", *QUICK, *dict.fromkeys(options)]
