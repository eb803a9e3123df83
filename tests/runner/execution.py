"""Runs the selected jobs.

Tests of real processes mostly wait, so work that does not depend on timing runs behind them at idle priority: the builds of Rust
tests, the checks and the simulator. Tools are downloaded during the first build.
"""

import json
import os
import shutil
import signal
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, replace
from pathlib import Path
from time import monotonic

from runner import basic_venv, cargo
from runner.jobs import SIMULATIONS, Job, Kind, Tier
from runner.paths import ROOT, TARGET, TEST_VENV
from runner.processes import IDLE_PRIORITY, OWN_SESSION, Exit, Processes
from runner.report import RESULT_PREFIX, Report, Result, parse_output

# Recorded costs assume this many cores.
CORES = 2
# More than the cores, because most tests wait.
PYTEST_WORKERS = 4
# The slow tests of these suites put their nodes under load.
FULL_PYTEST_WORKERS = {"clients": 4, "cluster": 2, "console": 2, "kubernetes": 1}
PYTEST_NO_TESTS = 5
RELEASED_COMMITS = ("644335f6", "08eb3476", "17fd6d00", "d6176aeb")
FULL_SEEDS_FACTOR = 10
# The release build uses the defaults: 24 partitions and 256 cases.
SHORT_FORM_VARIABLES = {"LEVADA_TEST_PARTITIONS": "6", "PROPTEST_CASES": "48"}
SILENCE_SECONDS_MAX = 20
FAILED_OUTPUT_LINES = 200


@dataclass(frozen=True)
class Options:
    seed: int
    is_full: bool
    keep_going: bool
    install_system: bool
    measures_builds: bool
    # Runs only the pytest and Rust tests whose names contain this.
    name_filter: str | None


class Execution:
    def __init__(self, jobs: list[Job], options: Options, report: Report, on_result: Callable[[Job, Result], None]) -> None:
        self.jobs, self.options, self.report, self.on_result = jobs, options, report, on_result
        self.tool_suites = sorted({tool_suite(job) for job in jobs if options.is_full or job.tier is not Tier.BASIC} - {"sim"})
        self.venv = TEST_VENV if {job.suite for job in self.of(Kind.PYTEST)} & set(self.tool_suites) else basic_venv.DIRECTORY
        environment = ({} if options.is_full else SHORT_FORM_VARIABLES) | dict(os.environ)
        environment |= {"CARGO_TARGET_DIR": str(TARGET), "LEVADA_TEST_SEED": str(options.seed), "PROPTEST_RNG_SEED": str(options.seed)}
        environment["PATH"] = os.pathsep.join([str(TARGET / "tools/bin")] * bool(self.tool_suites) + [*os.get_exec_path(), "/usr/sbin", "/sbin"])
        self.processes = Processes(environment)
        self.build_costs: dict[Job, float] = {}
        self.threads = ThreadPoolExecutor(max_workers=8)

    def of(self, kind: Kind) -> list[Job]:
        return [job for job in self.jobs if job.kind is kind]

    def run(self) -> None:
        """Runs the jobs in other threads, and reports progress until they have finished or a signal arrives."""
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        # A shell starts background commands with SIGINT ignored. Child processes would inherit that, and could not be stopped.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        work = self.threads.submit(self.run_all)
        try:
            while not wait([work], timeout=1).done:
                if monotonic() - self.report.last_output > SILENCE_SECONDS_MAX:
                    self.report.print_progress("running " + ", ".join(process.describe() for process in self.processes.snapshot()))
            work.result()
        except (KeyboardInterrupt, SystemExit) as interruption:
            self.processes.stop(is_from_terminal=isinstance(interruption, KeyboardInterrupt) and sys.stdin.isatty())
        finally:
            self.processes.stop(is_from_terminal=True)
            self.threads.shutdown()

    def run_all(self) -> None:
        if not self.has_prerequisites():
            return
        setup = self.threads.submit(self.set_up)
        if not shutil.which("cc"):
            setup.result()
        if not self.build_binary():
            return
        compiled = self.threads.submit(self.build_rust_tests_and_check, setup)
        simulated = self.threads.submit(self.run_simulations)
        if setup.result():
            self.run_process_tests()
            # Some Rust tests depend on timing, so only the simulator runs beside them.
            if compiled.result():
                self.run_rust_tests()
        compiled.result()
        simulated.result()

    def run_process_tests(self) -> None:
        if self.options.is_full:
            self.build_releases()
            for suite, workers in FULL_PYTEST_WORKERS.items():
                self.run_pytest([job for job in self.jobs if job.suite == suite], workers)
            self.run_programs()
        else:
            kubernetes = self.threads.submit(self.run_pytest, [job for job in self.jobs if job.suite == "kubernetes"], 1)
            self.run_pytest([job for job in self.of(Kind.PYTEST) if job.suite != "kubernetes"], PYTEST_WORKERS)
            self.run_programs()
            kubernetes.result()

    def run_programs(self) -> None:
        for job in self.of(Kind.PROGRAM):
            self.run_job(job, job.command)

    def step(self, name: str, command: Sequence[str], launcher: Sequence[str] = (), variables: dict[str, str] | None = None) -> bool:
        """Runs a command that is not a job, and returns whether it succeeded."""
        self.report.print_progress(f"{name}: started")
        ended = self.processes.run(name, command, launcher, variables=variables)
        self.print_if_failed(ended)
        self.report.add_step(name, parse_output(ended.output, ended.status, ended.seconds))
        return ended.status == 0

    def run_job(self, job: Job, command: Sequence[str], launcher: Sequence[str] = ()) -> None:
        ended = self.processes.run(job.name, command, launcher)
        self.print_if_failed(ended)
        result = parse_output(ended.output, ended.status, ended.seconds)
        # At idle priority, the elapsed time is mostly spent waiting for a core.
        result.costs = {"build": self.build_costs.get(job, 0), "run": ended.cpu_seconds / CORES if launcher else ended.seconds}
        self.finish(job, result)

    def finish(self, job: Job, result: Result) -> None:
        with self.report.lock:
            self.on_result(job, result)
            self.report.add_job(job.name, result)

    def print_if_failed(self, ended: Exit) -> None:
        if ended.status != 0:
            self.report.print("\n".join([*ended.output.splitlines()[-FAILED_OUTPUT_LINES:], f"The complete output is in {ended.log}"]))

    def setup_command(self, *options: str) -> list[str]:
        flags = {"--full": self.options.is_full, "--keep-going": self.options.keep_going, "--install-system": self.options.install_system}
        return ["scripts/setup", *options, *(flag for flag, is_set in flags.items() if is_set), *self.tool_suites]

    def has_prerequisites(self) -> bool:
        """Lists what the user must install, before any long step."""
        if self.options.keep_going or self.options.install_system:
            return True
        if self.tool_suites:
            return self.step("prerequisites", self.setup_command("--dry-run"))
        if not shutil.which("cc"):
            self.report.add_step("prerequisites", Result(failed=1, failures=["install a C compiler; on Debian: apt-get install gcc libc6-dev"]))
        return bool(shutil.which("cc"))

    def set_up(self) -> bool:
        is_complete = True
        if self.tool_suites or self.options.install_system:
            is_complete = self.step("setup", self.setup_command() + ["basic"] * (not self.tool_suites))
        if self.of(Kind.PYTEST) and self.venv == basic_venv.DIRECTORY:
            command = [sys.executable, "-m", "runner.basic_venv"]
            is_complete &= self.step("Python packages", command, variables={"PYTHONPATH": str(ROOT / "tests")})
        return is_complete or self.options.keep_going

    def build_binary(self) -> bool:
        environment = self.processes.environment
        if environment.get("LEVADA_BIN"):
            environment["LEVADA_BIN"] = os.path.abspath(environment["LEVADA_BIN"])
        elif self.of(Kind.PYTEST) or self.of(Kind.PROGRAM):
            profile = "release" if self.options.is_full else "quick"
            environment["LEVADA_BIN"] = str(TARGET / profile / "levada")
            options = ("--locked", "--release", "--package", "levada") if self.options.is_full else cargo.QUICK
            return self.step(f"{profile} build", ["cargo", "build", *options])
        return True

    def build_releases(self) -> None:
        """Fills the cache before slow tests ask for it. If the clone lacks a commit (exit status 3), they report their own skips."""
        if self.of(Kind.PYTEST):
            for commit in RELEASED_COMMITS:
                self.step(f"build of {commit}", ["bash", "-c", f"scripts/build-released {commit} || (($? == 3))"])

    def build_rust_tests_and_check(self, setup: Future[bool]) -> bool:
        tested = {job: job.package for job in self.of(Kind.RUST) if job.package}
        if self.options.measures_builds:
            self.build_costs = {job: self.measure_build(package) for job, package in tested.items()}
        # --lib applies to every selected package, so those without unit tests need a command of their own.
        groups = [[package for package in tested.values() if ("--lib" in package.test_options) == has_lib] for has_lib in (True, False)]
        is_built = all(self.step("build of Rust tests", [*cargo.test_command(group), "--no-run"], IDLE_PRIORITY) for group in groups if group)
        if setup.result():
            for job in self.of(Kind.CHECK):
                self.run_job(job, [*job.command, *["--all"] * (self.options.is_full and job.name == "checks/verify")], IDLE_PRIORITY)
        return is_built

    def measure_build(self, package: cargo.Package) -> float:
        """Returns the cost of compiling a package's tests. The first build provides their dependencies and is not counted."""
        name, command = f"build of {package.name}", [*cargo.test_command([package]), "--no-run", "--message-format=json"]
        ended = self.processes.run(name, command, IDLE_PRIORITY)
        artifacts = [json.loads(line) for line in ended.output.splitlines() if line.startswith('{"reason":"compiler-artifact"')]
        if any(artifact["fresh"] == artifact["profile"]["test"] for artifact in artifacts):
            for artifact in artifacts:
                if artifact["profile"]["test"]:
                    Path(artifact["executable"]).unlink()
            ended = self.processes.run(name, command, IDLE_PRIORITY)
        return ended.cpu_seconds / CORES

    def run_rust_tests(self) -> None:
        name_filter = [self.options.name_filter] if self.options.name_filter else []
        for job in self.of(Kind.RUST):
            self.run_job(job, [*(cargo.test_command([job.package]) if job.package else job.command), "--no-fail-fast", *name_filter])

    def run_simulations(self) -> None:
        options = cargo.CHECKED_RELEASE if self.options.is_full else cargo.QUICK
        build = ["cargo", "build", *options, "--package=levada-sim", "--bin=levada-sim"]
        if not self.of(Kind.SIMULATION) or not self.step("build of the simulator", build, IDLE_PRIORITY):
            return
        for job in self.of(Kind.SIMULATION):
            self.run_job(job, job.command or self.simulator_command(job), IDLE_PRIORITY)

    def simulator_command(self, job: Job) -> list[str]:
        seeds, workload = SIMULATIONS[job.name.removeprefix("sim/")]
        seeds *= FULL_SEEDS_FACTOR if self.options.is_full and job.tier is not Tier.BASIC else 1
        binary = TARGET / ("release" if self.options.is_full else "quick") / "levada-sim"
        return [str(binary), f"--first={self.options.seed}", f"--seeds={seeds}", "--fault-secs=15", "--keep-going", *workload]

    def run_pytest(self, jobs: list[Job], workers: int) -> None:
        if not jobs:
            return
        pending = {job.name: job for job in jobs}
        is_kubernetes = jobs[0].suite == "kubernetes"

        def on_line(line: str) -> None:
            if line.startswith(RESULT_PREFIX):
                name, fields = json.loads(line.removeprefix(RESULT_PREFIX))
                result = Result(**fields)
                result.costs = {test: seconds / (CORES if is_kubernetes else PYTEST_WORKERS) for test, seconds in result.costs.items()}
                if name in pending:
                    reported.append(result)
                    self.finish(pending.pop(name), result)
            elif line.startswith("offline: "):
                self.report.print(line)

        reported: list[Result] = []
        # Kubernetes runs in a network of its own, and the basic tier downloads nothing.
        command = [] if is_kubernetes else ["scripts/offline"] + ["--downloads"] * (self.venv == TEST_VENV)
        command += ["python", "-m", "pytest", "-q", "--color=no", "-p", "no:cacheprovider", "-p", "runner.pytest_plugin"]
        command += ["-o", "console_output_style=classic", "--continue-on-collection-errors"]
        if min(workers, len(jobs)) > 1:
            command += [f"--numprocesses={min(workers, len(jobs))}", "--dist=loadfile", "--no-loadscope-reorder"]
            # With --dist=loadfile, xdist can hang after it has replaced a crashed worker.
            command += ["--max-worker-restart=0"]
        command += [] if self.options.is_full else ["-m", "not slow"]
        command += ["-k", self.options.name_filter] if self.options.name_filter else []
        # PATH selects the environment's Python and AWS CLI.
        variables = {"PATH": f"{self.venv / 'bin'}{os.pathsep}{self.processes.environment['PATH']}"}
        name = "pytest " + " ".join(sorted({job.suite for job in jobs}))
        launcher = OWN_SESSION if is_kubernetes else ()
        ended = self.processes.run(name, [*command, *(job.path for job in jobs)], launcher, on_line, variables)
        output = "\n".join(line for line in ended.output.splitlines() if line and not line.startswith(RESULT_PREFIX))
        if ended.status not in (0, PYTEST_NO_TESTS):
            self.print_if_failed(replace(ended, output=output))
            if not any(result.failed for result in reported):
                self.report.add_step(name, Result(ended.seconds, failed=1, failures=parse_output(output, ended.status, 0).failures))


def tool_suite(job: Job) -> str:
    """Returns the argument of scripts/setup that provides the job's tools."""
    return job.name if job.kind is Kind.PROGRAM else "unit" if job.kind is Kind.RUST else job.suite
