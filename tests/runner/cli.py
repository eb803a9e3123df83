"""The command line of `scripts/test`: turns its arguments into a list of jobs, and runs or lists them."""

import argparse
import os
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

from runner import git, history, records
from runner.costs import FURTHER_SECONDS_MAX, TURNS, Costs, check_budget
from runner.errors import RunnerError
from runner.execution import Execution, Options
from runner.jobs import CHECKS, Job, Kind, Tier, discover, named
from runner.paths import ROOT
from runner.report import Report, Result
from runner.selection import affected, select

DESCRIPTION = """\
Without a suite, runs the basic tier on the build of `cargo quick`: the Rust tests of the core and the engine, the in-process
service tests, a simulator seed, boto3 tests of every service, and a three-node failover. It needs rustup, a C compiler and Python.
For other tests, scripts/setup downloads the tools.

tiers:
  affected    everything that your changes affect, without a budget; resumes
  everyday    the short form of every suite
  ci          what CI runs after the basic tier and the checks: affected tests and a rotation, within a budget
  all         the full form of every suite, all applications and the checks; resumes

suites:
  unit        Rust tests
  services    service tests in one process, with paused time
  sim         a few seeds of each simulator workload
  clients     boto3, the AWS CLI and SDKs of other languages; interop/NAME runs one SDK
  cluster     nodes that are killed, paused, wiped and upgraded
  kubernetes  the manifests, and the packaged image on a real Kubernetes (as root)
  console     the web console, in Chromium
  apps        Celery, Spring, Flink and other applications; apps/NAME runs one
  guided      the profile-guided build, which takes over two CPU hours and is not part of `all`
  checks      scripts/lint, cargo xtask verify and the budget
  budget      only print and check the recorded costs
  PATH        a pytest file or a crate, such as tests/clients/test_fifo.py or crates/services/sqs
"""
EPILOG = """\
environment:
  LEVADA_BIN        test this binary instead of building one
  LEVADA_BIN_OLD    upgrade from this binary instead of the last release
  LEVADA_CI_BASE    the default of --base
  LEVADA_TEST_SEED  the first seed (default: 1, or a random one with --full)
  LEVADA_TEST_SDK   the only SDK of the everyday suite: a directory in tests/interop
  LEVADA_TEST_APP   the only application of the everyday suite: a directory in tests/apps
  LEVADA_TEST_VENV  the Python environment of scripts/setup (default: target/test-venv)
  CARGO_TARGET_DIR  where builds, tools and logs are stored (default: target)

The last line is `N passed, N failed, N skipped`. See docs/internals/testing.md.
"""
ARM_TARGET = "aarch64-unknown-linux-gnu"
OMITTED_JOBS_SHOWN = 8


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "scripts/test", description=DESCRIPTION, epilog=EPILOG, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False
    )
    add = parser.add_argument
    add("suites", nargs="*", metavar="SUITE", help=argparse.SUPPRESS)
    add("-k", dest="name_filter", metavar="TEXT", help="run only the pytest and Rust tests whose names contain TEXT")
    add("--list", action="store_true", help="print the selected jobs and their costs, and run nothing")
    add("--base", metavar="COMMIT", default=os.environ.get("LEVADA_CI_BASE") or None, help="where changes start, for `affected` and `ci`")
    add("--turn", type=int, choices=range(1, TURNS + 1), help="the turn of the rotation, for `ci`")
    add("--record", action="store_true", help="store the measured costs in tests/costs.json")
    add("--full", action="store_true", help="use the release build; include slow tests, every SDK, and more seeds and property test cases")
    add("--checks", action="store_true", help="also run `checks`")
    add("--restart", action="store_true", help="discard the recorded results of `all` and `affected`, and choose a new seed")
    add("--keep-going", action="store_true", help="run the tests even if tools are missing; the run still fails")
    add("--install-system", action="store_true", help="install missing system packages with apt-get, as CI does")
    arguments = parser.parse_intermixed_args()
    if "help" in arguments.suites:
        parser.print_help()
        parser.exit()
    arguments.full |= "all" in arguments.suites
    if arguments.record and (arguments.full or arguments.name_filter):
        parser.error("--record measures the short form of whole files, so it cannot be combined with --full, -k or `all`")
    return arguments


@dataclass
class Plan:
    # Why each job is selected.
    reasons: dict[Job, str] = field(default_factory=dict)
    # What the run leaves out.
    notes: list[str] = field(default_factory=list)
    ci_turn: int | None = None

    def add(self, jobs: list[Job], reason: str) -> None:
        self.reasons = dict.fromkeys(jobs, reason) | self.reasons


def make_plan(arguments: argparse.Namespace, jobs: list[Job], costs: Costs) -> Plan:
    plan = Plan()
    everyday = Tier.FULL if arguments.full else Tier.EVERYDAY
    tests = [job for job in jobs if job.kind is not Kind.CHECK]
    for suite in arguments.suites or ["everyday" if arguments.full else "basic"]:
        if suite == "basic":
            plan.add([job for job in jobs if job.tier is Tier.BASIC], suite)
            plan.notes += describe_larger_tiers(jobs)
        elif suite in ("everyday", "all"):
            plan.add([job for job in tests if job.tier <= everyday], suite)
        elif suite == "affected":
            plan_affected(plan, tests, arguments.base, everyday)
        elif suite == "ci":
            plan_ci(plan, jobs, costs, arguments.base, arguments.turn)
        else:
            plan.add(named(jobs, suite, arguments.full), suite)
    if arguments.checks or "all" in arguments.suites:
        plan.add(list(CHECKS), "checks")
    if "all" in arguments.suites:
        plan.notes.append("scripts/test guided: the profile-guided build")
    elif not arguments.full:
        plan.notes.append("scripts/test all: slow tests, upgrades, all SDKs and applications, doctests and more seeds, on a release build")
    return plan


def describe_larger_tiers(jobs: list[Job]) -> list[str]:
    rest = [job for job in jobs if job.tier is Tier.EVERYDAY]
    files, crates = (sum(job.kind is kind for job in rest) for kind in (Kind.PYTEST, Kind.RUST))
    return [
        "scripts/test affected: the tests that your changes affect",
        "scripts/test checks: the linters and type checkers",
        f"scripts/test everyday: {files} more pytest files (clients, cluster faults, console, Kubernetes), {crates} more crates, other SDKs",
    ]


def plan_affected(plan: Plan, jobs: list[Job], base: str | None, last_tier: Tier) -> None:
    commit = git.resolve(base) if base else git.resolve("@{upstream}") or git.resolve("HEAD")
    if not commit:
        raise RunnerError(f"this clone has no commit {base or 'HEAD'}; specify another one with --base")
    paths = git.changed_paths(commit)
    if not paths:
        raise RunnerError(f"no file has changed since {commit[:8]}; specify the commit before your changes with --base")
    print(f"test: {len(paths)} files changed since {commit[:8]}")
    edited = [job for job in jobs if job.tier is Tier.FULL and any(path.startswith(f"{job.path}/") for path in paths)]
    plan.add([job for job in affected(jobs, paths) if job.tier <= last_tier or job in edited], "affected")
    if last_tier is Tier.EVERYDAY:
        plan.notes.append("scripts/test affected --full: also the affected slow tests, SDKs and applications, on a release build")


def plan_ci(plan: Plan, jobs: list[Job], costs: Costs, base: str | None, turn: int | None) -> None:
    position = history.position()
    plan.ci_turn = turn or position.turn
    commit = git.resolve(base) if base else position.last_passed
    paths = git.changed_paths(commit) if commit else []
    selection = select(jobs, costs, paths, plan.ci_turn)
    plan.reasons |= selection.reasons
    changes = f"{len(paths)} files changed since {commit[:8]}" if commit else f"base commit {base or 'is'} unknown, so only the rotation applies"
    print(f"test: {changes}; turn {plan.ci_turn} of {TURNS}; recorded cost {costs.total(*selection.reasons):.0f} of {FURTHER_SECONDS_MAX} s")
    if omitted := [job.name for job in selection.omitted]:
        shown = ", ".join(omitted[:OMITTED_JOBS_SHOWN] + ["..."] * (len(omitted) > OMITTED_JOBS_SHOWN))
        plan.notes.append(f"scripts/test affected: {len(omitted)} more jobs that the changes affect ({shown})")


def lacks_arm_target() -> bool:
    directory = subprocess.run(["rustc", "--print=target-libdir", f"--target={ARM_TARGET}"], cwd=ROOT, capture_output=True, text=True).stdout
    return not Path(directory.strip()).is_dir()


def run(arguments: argparse.Namespace, plan: Plan, jobs: list[Job], costs: Costs) -> bool:
    for variable in ("LEVADA_BIN", "LEVADA_BIN_OLD"):
        if (binary := os.environ.get(variable)) and not (os.path.isfile(binary) and os.access(binary, os.X_OK)):
            raise RunnerError(f"{variable} is {binary}, which is not an executable file; correct or unset it")
    if arguments.restart:
        records.clear()
    resumes = not {"all", "affected"}.isdisjoint(arguments.suites)
    stored = None
    if (resumes or arguments.full) and not arguments.name_filter and not arguments.record:
        print("test: hashing the inputs of each job", flush=True)
        stored = records.Records(list(plan.reasons), arguments.full)
    seed = os.environ.get("LEVADA_TEST_SEED") or str(records.retained_seed() if arguments.full else 1)
    if not seed.isdecimal():
        raise RunnerError(f"LEVADA_TEST_SEED must be a number, but is '{seed}'")
    report = Report(len(plan.reasons))
    report.print(f"test: {len(plan.reasons)} jobs, LEVADA_TEST_SEED={seed}")
    pending = []
    # The costliest files start first, so that pytest's workers finish together.
    for job in sorted(plan.reasons, key=lambda job: -sum(costs.recorded(job).values())):
        if resumes and stored and (earlier := stored.load(job)):
            report.add_job(job.name, earlier, is_recorded=True)
        elif job.name == "apps/arm" and plan.reasons[job] != job.name and lacks_arm_target():
            report.add_job(job.name, Result(skipped=1, skips=[f"requires `rustup target add {ARM_TARGET}`"]))
        else:
            pending.append(job)

    def on_result(job: Job, result: Result) -> None:
        if stored:
            stored.store(job, result)
        if arguments.record and job.tier <= Tier.EVERYDAY and not result.failed:
            costs.record(job, result.costs, jobs)
            costs.save(jobs)

    options = Options(int(seed), arguments.full, arguments.keep_going, arguments.install_system, arguments.record, arguments.name_filter)
    if pending:
        Execution(pending, options, report, on_result).run()
    if arguments.name_filter and not any(result.passed or result.failed or result.skipped for _, result in report.results):
        report.add_step("-k", Result(failed=1, failures=[f"no test's name contains '{arguments.name_filter}'"]))
    has_passed = report.print_summary(plan.notes)
    if has_passed and arguments.full:
        records.SEED_FILE.unlink(missing_ok=True)
    if has_passed and plan.ci_turn and not arguments.name_filter:
        history.record_success(plan.ci_turn)
    return has_passed


def main() -> int:
    arguments = parse_arguments()
    try:
        jobs, costs = discover(), Costs.load()
        if arguments.suites == ["budget"]:
            return 0 if check_budget(jobs, costs) else 1
        plan = make_plan(arguments, jobs, costs)
        if not arguments.list:
            return 0 if run(arguments, plan, jobs, costs) else 1
        for job, reason in plan.reasons.items():
            print(f"{job.name:<52}{f'{costs.total(job):.1f} s' if job.tier <= Tier.EVERYDAY else '':>9}  {reason}")
        return 0
    except RunnerError as error:
        print(f"test: {error}", file=sys.stderr)
        return 2
