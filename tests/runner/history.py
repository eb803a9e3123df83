"""Determines the base commit of a CI run and its turn in the rotation.

A landing can add any number of commits, so Git does not tell how many landings there were. The build directory therefore stores
the turn of each commit that passed, and a descendant takes the next turn.
"""

import json
from dataclasses import dataclass

from runner.costs import TURNS
from runner.git import git
from runner.paths import TARGET

FILE = TARGET / "ci-history.json"
COMMITS_MAX = 200


@dataclass(frozen=True)
class Position:
    turn: int
    # The newest ancestor that passed.
    last_passed: str | None


def load() -> dict[str, int]:
    return dict(json.loads(FILE.read_text())) if FILE.exists() else {}


def is_modified() -> bool:
    return bool(git("status", "--porcelain"))


def position() -> Position:
    turns = load()
    commits = git("rev-list", "HEAD").split()
    # Uncommitted changes count as another commit, and a second run of a commit repeats the first.
    head, *ancestors = ["", *commits] if is_modified() else commits
    last_passed = next((commit for commit in ancestors if commit in turns), None)
    previous_turn = turns[last_passed] if last_passed else len(ancestors)
    return Position(turns.get(head, previous_turn % TURNS + 1), last_passed)


def record_success(turn: int) -> None:
    if not is_modified():
        turns = load() | {git("rev-parse", "HEAD").strip(): turn}
        temporary = FILE.with_suffix(".tmp")
        temporary.write_text(json.dumps(dict(list(turns.items())[-COMMITS_MAX:]), indent=1))
        temporary.replace(FILE)
