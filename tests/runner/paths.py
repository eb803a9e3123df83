"""Locations in the repository and in the build directory."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Joining an absolute path replaces the left operand.
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
# The Python environment that scripts/setup creates for the larger tiers.
TEST_VENV = ROOT / os.environ.get("LEVADA_TEST_VENV", TARGET / "test-venv")
