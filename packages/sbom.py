"""Generates the software bill of materials with cargo-cyclonedx."""

import os
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TOOL = "cargo-cyclonedx@0.5.10"
# Replaces the directory of the copy in the identifiers of Levada's own crates.
SOURCE_DIRECTORY = "/levada"


def generate(triple: str, tools: Path, work: Path, timestamp: int) -> bytes:
    """Returns a CycloneDX document. The tool is installed into `tools` if necessary."""
    subprocess.run(["cargo", "install", "--locked", "--debug", "--root", tools, "--target-dir", work / "build", TOOL], cwd=ROOT, check=True)
    # The tool writes a file beside the manifest of every binary in the workspace, so it runs in a copy.
    source = work.resolve() / "source"
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT, text=True)
    for name in listed.split("\0"):
        if (ROOT / name).is_file():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(ROOT / name, source / name)
    options = ["--format=json", "--spec-version=1.5", "--describe=binaries", "--no-build-deps", f"--target={triple}", "-qq"]
    environment = os.environ | {"SOURCE_DATE_EPOCH": str(timestamp)}
    subprocess.run([tools / "bin/cargo-cyclonedx", "cyclonedx", *options], cwd=source, env=environment, check=True)
    return (source / "crates/cli/levada_bin.cdx.json").read_text("utf-8").replace(str(source), SOURCE_DIRECTORY).encode()
