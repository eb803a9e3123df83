"""Reads results from the output of test programs, and prints the progress and the final report."""

import re
import threading
import time
from collections import defaultdict
from dataclasses import dataclass, field

SUMMARY = re.compile(r"^\d+ (?:passed|failed|skipped|errors?)(?:,| in ).*", re.MULTILINE)
CARGO_SUMMARY = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)
SIMULATOR_SUMMARY = re.compile(r"^(\d+) seeds, (\d+) failed", re.MULTILINE)
SKIP = re.compile(r"^(?:SKIPPED .*|test .* \.\.\. ignored.*)", re.MULTILINE)
CAUSE = re.compile(
    r"^(?:E  .*|(?:FAILED|ERROR|tidy:|budget:) .*|setup: .*(?:\n  .*)*|.*FAILED(?::.*)?|(?:error|.*panicked at).*\n.*"
    r"|(?:✖ failing tests| *--- FAIL: |\[ERROR\] (?:Failures|Errors):)(?:.*\n){1,14}.*)$",
    re.MULTILINE,
)
# Starts the lines that `pytest_plugin` prints.
RESULT_PREFIX = "levada-result: "
# For all failed jobs together.
EXCERPT_LINES_MAX = 60
EXCERPT_COLUMNS_MAX = 300


@dataclass
class Result:
    seconds: float = 0
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    # The skipped tests and their reasons.
    skips: list[str] = field(default_factory=list)
    # The lines that say what failed and why.
    failures: list[str] = field(default_factory=list)
    # As in tests/costs.json.
    costs: dict[str, float] = field(default_factory=dict)


def parse_output(output: str, status: int, seconds: float) -> Result:
    """Counts the tests from the last summary line, or else from Cargo's or the simulator's. A failed program fails one test."""
    result = Result(seconds, skips=SKIP.findall(output))
    if summaries := SUMMARY.findall(output):
        counts = defaultdict(int, {word: int(number) for number, word in re.findall(r"(\d+) (passed|failed|skipped|error)", summaries[-1])})
        result.passed, result.failed, result.skipped = counts["passed"], counts["failed"] + counts["error"], counts["skipped"]
    elif seeds := SIMULATOR_SUMMARY.search(output):
        result.passed, result.failed = int(seeds[1]) - int(seeds[2]), int(seeds[2])
    elif binaries := CARGO_SUMMARY.findall(output):
        result.passed, result.failed, result.skipped = (sum(map(int, column)) for column in zip(*binaries, strict=True))
        # A Rust test cannot skip itself, so Cargo counts it as passed.
        self_skipped = sum(line.startswith("SKIPPED test ") for line in result.skips)
        result.passed -= self_skipped
        result.skipped += self_skipped
    # A script that sums the results of nested runs may omit their skips.
    result.skipped = max(result.skipped, len(result.skips))
    if status != 0 or result.failed:
        result.failed = max(result.failed, 1)
        result.failures = "\n".join(CAUSE.findall(output)).splitlines() or output.splitlines()[-EXCERPT_LINES_MAX:]
    return result


def minutes(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


class Report:
    """Safe to use from several threads."""

    def __init__(self, job_count: int) -> None:
        self.job_count, self.finished_count = job_count, 0
        self.results: list[tuple[str, Result]] = []
        self.started = self.last_output = time.monotonic()
        self.lock = threading.RLock()

    def print(self, text: str) -> None:
        with self.lock:
            print(text, flush=True)
            self.last_output = time.monotonic()

    def print_progress(self, text: str) -> None:
        self.print(f"[{minutes(time.monotonic() - self.started)} {self.finished_count}/{self.job_count}] {text}")

    def add_job(self, name: str, result: Result, is_recorded: bool = False) -> None:
        with self.lock:
            self.finished_count += 1
            self.results.append((name, result))
            counts = [f"{result.passed} passed", f"{result.failed} FAILED" * bool(result.failed), f"{result.skipped} skipped" * bool(result.skipped)]
            when = "earlier, on the same inputs" if is_recorded else f"in {result.seconds:.0f} s"
            self.print_progress(f"{name}: {', '.join(filter(None, counts))} {when}")

    def add_step(self, name: str, result: Result) -> None:
        """Adds a step that is not a job, such as a build."""
        with self.lock:
            self.results.append((name, result))
            self.print_progress(f"{name}: {'FAILED' if result.failed else 'finished'} in {result.seconds:.0f} s")

    def print_summary(self, notes: list[str]) -> bool:
        """Returns whether the run passed. Failures come last, because CI services show only the end of a long log."""
        suites = defaultdict(list)
        for name, result in self.results:
            suites[name.partition("/")[0]].append(result)
        row = "{:<28}{:>8}{:>8}{:>8}{:>8}".format
        self.print_section("skipped", [f"{name}: {skip}" for name, result in self.results for skip in result.skips])
        self.print("\n" + row("suite or step", "time", "passed", "failed", "skipped"))
        for suite, results in suites.items():
            self.print(row(suite, minutes(sum(result.seconds for result in results)), *totals(results)))
        self.print(row("elapsed (steps overlap)", minutes(time.monotonic() - self.started), "", "", "").rstrip())
        if self.finished_count < self.job_count:
            notes = [f"{self.job_count - self.finished_count} selected jobs, because a step failed or the run was interrupted", *notes]
        self.print_section("not run", notes)
        failed_jobs = [(name, result.failures) for name, result in self.results if result.failed]
        lines_max = max(2, EXCERPT_LINES_MAX // max(1, len(failed_jobs)))
        self.print_section("failures", [line[:EXCERPT_COLUMNS_MAX] for name, lines in failed_jobs for line in (f"{name}:", *lines[:lines_max])])
        self.print("\n{} passed, {} failed, {} skipped".format(*totals([result for _, result in self.results])))
        return not failed_jobs and self.finished_count == self.job_count

    def print_section(self, title: str, lines: list[str]) -> None:
        if lines:
            self.print("\n".join(["", f"== {title}", *lines]))


def totals(results: list[Result]) -> tuple[int, int, int]:
    return sum(result.passed for result in results), sum(result.failed for result in results), sum(result.skipped for result in results)
