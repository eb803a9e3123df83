"""Questions to Git. The basic tier does not use them."""

import subprocess

from runner.errors import RunnerError
from runner.paths import ROOT


def git(*arguments: str) -> str:
    try:
        result = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True)
    except FileNotFoundError:
        raise RunnerError("this command requires Git; install it") from None
    if result.returncode != 0:
        raise RunnerError(f"git {' '.join(arguments)} failed: {result.stderr.strip()}")
    return result.stdout


def resolve(revision: str) -> str | None:
    """Returns the hash of a commit, or None if this clone lacks it."""
    try:
        return git("rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}").strip()
    except RunnerError:
        return None


def list_files(*options: str) -> list[str]:
    return git("ls-files", "-z", "--exclude-standard", *options).split("\0")[:-1]


def changed_paths(base: str) -> list[str]:
    """Returns what was added, changed or deleted since the working tree diverged from `base`. A renamed file has both names."""
    ancestor = git("merge-base", base, "HEAD").strip()
    tracked = git("diff", "-z", "--name-only", "--no-renames", ancestor, "--").split("\0")[:-1]
    return sorted({*tracked, *list_files("--others")})
