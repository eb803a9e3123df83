"""The inputs of the reference: the binary, the Rust sources and the TOML files in this directory."""

import os
import subprocess
import tomllib
from pathlib import Path

from ..config import Table

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_SECS = 120


def descriptions(name: str) -> Table:
    return tomllib.loads(Path(__file__).with_name(f"{name}.toml").read_text("utf-8"))


def binary() -> str:
    return os.path.abspath(os.environ["LEVADA_BIN"])


def levada(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Runs the binary with an empty environment, so that the user's settings do not change the pages."""
    return subprocess.run([binary(), *arguments], env={}, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECS)
