"""The recorded cost of each test, and the check that the costs fit CI's budget.

A cost is the number of seconds that a test adds to a run on two cores. tests/costs.json stores it, with the job's turn in the
rotation. The check only adds recorded numbers, so its result does not depend on the machine.
"""

import json
import zlib
from dataclasses import asdict, dataclass
from functools import cache

from runner.jobs import Job, Kind, Tier
from runner.paths import ROOT
from runner.sources import everyday_functions

TABLE = ROOT / "tests/costs.json"
# Every job of the everyday suite runs once in this many landings.
TURNS = 6
BASIC_SECONDS_MAX = 420
TURN_SECONDS_MAX = 540
# For everything that CI runs after the basic tier and the checks, including the current turn.
FURTHER_SECONDS_MAX = 900
# Assumed for a test that has no recorded cost.
DEFAULT_SECONDS = {Kind.PYTEST: 1.0, Kind.RUST: 15.0, Kind.SIMULATION: 30.0, Kind.PROGRAM: 30.0}
UNRECORDED_TESTS_MAX = 20
COSTLIEST_SHOWN = 10


@dataclass
class Entry:
    # From 1 to TURNS. It never changes by itself, because a job that moves can miss its turn.
    turn: int
    # By pytest function. Other jobs have the parts `build` and `run`.
    seconds: dict[str, float]


@cache
def tests_of(job: Job) -> list[str]:
    return everyday_functions(job) if job.kind is Kind.PYTEST else ["build", "run"] if job.kind is Kind.RUST else ["run"]


class Costs:
    def __init__(self, entries: dict[str, Entry]) -> None:
        self.entries = entries

    @classmethod
    def load(cls) -> "Costs":
        return cls({name: Entry(**entry) for name, entry in json.loads(TABLE.read_text()).items()} if TABLE.exists() else {})

    def save(self, jobs: list[Job]) -> None:
        """Omits the jobs that do not exist."""
        table = {job.name: asdict(self.entries[job.name]) for job in jobs if job.name in self.entries}
        TABLE.write_text(json.dumps(table, indent=1, sort_keys=True) + "\n")

    def recorded(self, job: Job) -> dict[str, float]:
        return self.entries[job.name].seconds if job.name in self.entries else {}

    def by_test(self, job: Job) -> dict[str, float]:
        recorded = self.recorded(job)
        return {test: recorded.get(test, DEFAULT_SECONDS[job.kind]) for test in tests_of(job)}

    def total(self, *jobs: Job) -> float:
        """Rounded like the recorded costs, so that floating-point errors cannot decide whether a job fits a limit."""
        return round(sum(sum(self.by_test(job).values()) for job in jobs), 2)

    def turn(self, job: Job) -> int:
        return self.entries[job.name].turn if job.name in self.entries else zlib.crc32(job.name.encode()) % TURNS + 1

    def in_turn(self, jobs: list[Job], turn: int) -> list[Job]:
        return [job for job in jobs if job.tier is Tier.EVERYDAY and self.turn(job) == turn]

    def record(self, job: Job, seconds: dict[str, float], jobs: list[Job]) -> None:
        """Stores a measurement. A new job gets the cheapest turn."""
        known = [other for other in jobs if other.name in self.entries]
        cheapest = min(range(1, TURNS + 1), key=lambda turn: self.total(*self.in_turn(known, turn)))
        entry = self.entries.setdefault(job.name, Entry(cheapest, {}))
        # A function that did not run is marked `slow` by a fixture.
        entry.seconds = {test: round(seconds.get(test, 0), 2) for test in tests_of(job)}


def check_budget(jobs: list[Job], costs: Costs) -> bool:
    """Prints the cost of each share of the budget, and the costliest tests of those that exceed their limit."""
    shares = [("basic tier", [job for job in jobs if job.tier is Tier.BASIC], BASIC_SECONDS_MAX)]
    shares += [(f"turn {turn}", costs.in_turn(jobs, turn), TURN_SECONDS_MAX) for turn in range(1, TURNS + 1)]
    failed = 0
    for name, members, limit in shares:
        total = costs.total(*members)
        print(f"{name:<11}{len(members):>4} jobs{total:>6.0f} of {limit} s  {'#' * round(30 * min(total / limit, 1)):.<30}")
        if total > limit:
            failed += 1
            print(f"budget: {name} exceeds its share by {total - limit:.0f} s. Its costliest tests are:")
            tests = [(seconds, f"{job.name}::{test}") for job in members for test, seconds in costs.by_test(job).items()]
            for seconds, test in sorted(tests, reverse=True)[:COSTLIEST_SHOWN]:
                print(f"budget: {seconds:8.1f} s  {test}")
            print("budget: make tests cheaper, or move them; see 'The budget' in docs/internals/testing.md")
    unrecorded = [job.name for _, members, _ in shares for job in members for test in tests_of(job) if test not in costs.recorded(job)]
    if unrecorded:
        failed += len(unrecorded) > UNRECORDED_TESTS_MAX
        print(f"budget: {len(unrecorded)} tests have no recorded cost, and {UNRECORDED_TESTS_MAX} are allowed. To record them, run:")
        print(f"budget:   scripts/test --record {' '.join(dict.fromkeys(unrecorded))}")
    print(f"{len(shares) + 1 - failed} passed, {failed} failed")
    return failed == 0
