"""Finds external programs. A missing program fails the test, so that a run cannot pass without it."""

import shutil


def require(*names: str) -> str:
    """Returns the path of the first of these programs that is on PATH."""
    for name in names:
        if path := shutil.which(name):
            return path
    raise FileNotFoundError(f"{names[0]} is not on PATH; use scripts/test, or see 'Running individual tests' in docs/internals/testing.md")
