"""Generates each service's Rust types and member list from its model.toml."""

import argparse
import sys
import tomllib
from pathlib import Path

from . import ledger, protections, rust, serde, wire
from .config import ConfigError
from .model import Model

ROOT = Path(__file__).resolve().parent.parent
SERVICES = ROOT / "crates/services"
FIXTURE = ROOT / "crates/formats/shapes/tests/fixture"
PROTECTIONS = ROOT / "crates/platform/host/generated/protections.rs"


def load(directory: Path) -> Model:
    """Reads and checks a directory's model.toml."""
    model = Model(tomllib.loads((directory / "model.toml").read_text("utf-8")))
    ledger.apply(model)
    protections.check_properties(model, directory.glob("src/**/*.rs"))
    return model


def generate(directory: Path, model: Model) -> dict[Path, str]:
    """Returns the content of each file generated from a directory's model.toml."""
    files = {}
    if "serde" in model.config:
        files[directory / "generated/shapes.rs"] = serde.Renderer(model).render()
    elif model.config.get("rust", True):
        files[directory / "generated/shapes.rs"] = rust.render(model)
    if "wire" in model.config:
        files[directory / "generated/wire.rs"] = wire.render(model)
    if directory.parent == SERVICES:
        files[ROOT / f"docs/reference/members/{directory.name}.md"] = ledger.render(model, directory.name)
    return files


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/codegen", description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing; fail if a file is out of date")
    parser.add_argument("services", nargs="*", metavar="SERVICE", help="a directory in crates/services (default: all)")
    arguments = parser.parse_args()
    everything = [FIXTURE, *sorted(path.parent for path in SERVICES.glob("*/model.toml"))]
    selected = [SERVICES / name for name in arguments.services] or everything
    problems = []
    models: dict[Path, Model] = {}
    files: dict[Path, str] = {}
    # The host's rules depend on every service.
    for directory in dict.fromkeys([*everything, *selected]):
        try:
            models[directory] = load(directory)
            if directory in selected:
                files |= generate(directory, models[directory])
        except (ConfigError, OSError, tomllib.TOMLDecodeError) as error:
            problems.append(f"{directory.name}/model.toml: {error}")
    if not problems:
        try:
            files[PROTECTIONS] = protections.render(model for path, model in models.items() if path != FIXTURE)
        except ConfigError as error:
            problems.append(str(error))
    for path, content in files.items():
        if path.exists() and path.read_text("utf-8") == content:
            continue
        if arguments.check:
            problems.append(f"{path} is out of date; run scripts/codegen")
        else:
            path.parent.mkdir(exist_ok=True)
            path.write_text(content, "utf-8")
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
