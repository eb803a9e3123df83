"""Lists the jobs. A job is the unit of selection: a pytest file, a crate's tests, a simulator workload, a program or a check."""

import os
from dataclasses import dataclass
from enum import Enum, IntEnum, auto

from runner import cargo
from runner.basic import is_basic
from runner.errors import RunnerError
from runner.paths import ROOT

PYTEST_SUITES = ("clients", "cluster", "console", "kubernetes")
# The other SDKs and applications compile or download much more.
EVERYDAY_SDKS = ("go", "javascript")
EVERYDAY_APPS = ("dramatiq", "sqs-consumer", "taskiq")
# The number of seeds, and the simulator's options. The numbers even out the workloads' run times.
SIMULATIONS = {
    "smoke": (1, ()),
    "core": (4, ()),
    "services": (4, ("--workload", "services")),
    "scale": (1, ("--workload", "scale")),
    "space": (1, ("--workload", "space")),
    "stacks": (4, ("--workload", "stacks")),
    "creation": (40, ("--workload", "creation")),
    "receives": (1, ("--workload", "receives")),
    "tiering": (2, ("--tiering",)),
    "repair": (2, ("--workload", "repair", "--tiering")),
    "scrub": (1, ("--workload", "scrub")),
}


class Kind(Enum):
    PYTEST = auto()
    RUST = auto()
    SIMULATION = auto()
    PROGRAM = auto()
    CHECK = auto()


class Tier(IntEnum):
    """The smallest tier that includes a job."""

    BASIC = auto()
    EVERYDAY = auto()
    FULL = auto()
    # Runs only if it is named.
    SEPARATE = auto()


@dataclass(frozen=True)
class Job:
    name: str
    kind: Kind
    tier: Tier
    # The test file or directory, relative to the repository.
    path: str = ""
    package: cargo.Package | None = None
    # Replaces the command that the kind implies.
    command: tuple[str, ...] = ()

    @property
    def suite(self) -> str:
        return self.name.partition("/")[0]


CHECKS = (
    Job("checks/budget", Kind.CHECK, Tier.FULL, command=("scripts/test", "budget")),
    Job("checks/lint", Kind.CHECK, Tier.FULL, command=("scripts/lint",)),
    Job("checks/verify", Kind.CHECK, Tier.FULL, command=("cargo", "xtask", "verify")),
)


def discover() -> list[Job]:
    return [*CHECKS, *rust_jobs(), *simulations(), *pytest_files(), *programs()]


def tier_of(name: str) -> Tier:
    return Tier.BASIC if is_basic(name) else Tier.EVERYDAY


def rust_jobs() -> list[Job]:
    jobs = []
    for package in sorted(cargo.packages().values(), key=lambda package: package.directory):
        if package.test_options:
            name = "services" if package.directory == "tests/services" else f"unit/{package.directory.removeprefix('crates/')}"
            jobs.append(Job(name, Kind.RUST, tier_of(name), package.directory, package))
    doctests = ("cargo", "test", *cargo.QUICK, "--workspace", "--doc")
    churn = ("cargo", "test", *cargo.QUICK, "--package=levada-storage", "--lib", "--", "--ignored", "week_of_churn")
    return [*jobs, Job("unit/doctests", Kind.RUST, Tier.FULL, command=doctests), Job("unit/checkpoint-churn", Kind.RUST, Tier.FULL, command=churn)]


def simulations() -> list[Job]:
    jobs = [Job(f"sim/{name}", Kind.SIMULATION, tier_of(f"sim/{name}"), "sim") for name in SIMULATIONS]
    ignored = ("cargo", "test", *cargo.QUICK, "--package=levada-sim", "--test=proof", "--", "--ignored")
    return [*jobs, Job("sim/ignored-tests", Kind.SIMULATION, Tier.FULL, "sim", command=ignored)]


def pytest_files() -> list[Job]:
    files = sorted(path for suite in PYTEST_SUITES for path in (ROOT / "tests" / suite).rglob("test_*.py"))
    names = [str(path.relative_to(ROOT / "tests")) for path in files]
    return [Job(name, Kind.PYTEST, tier_of(name), f"tests/{name}") for name in names]


def programs() -> list[Job]:
    def chosen(variable: str, default: tuple[str, ...]) -> tuple[str, ...]:
        return (os.environ[variable],) if os.environ.get(variable) else default

    tiers = {f"interop/{sdk}": Tier.EVERYDAY for sdk in chosen("LEVADA_TEST_SDK", EVERYDAY_SDKS)}
    tiers |= {f"apps/{app}": Tier.EVERYDAY for app in chosen("LEVADA_TEST_APP", EVERYDAY_APPS)}
    # The profile-guided build takes over two CPU hours.
    tiers["apps/guided"] = Tier.SEPARATE
    scripts = [path for suite in ("interop", "apps") for path in sorted((ROOT / "tests" / suite).glob("*/run"))]
    names = [str(path.parent.relative_to(ROOT / "tests")) for path in scripts]
    return [program(name, tiers.get(name, Tier.FULL)) for name in names]


def program(name: str, tier: Tier) -> Job:
    return Job(name, Kind.PROGRAM, tier, f"tests/{name}", command=(f"tests/{name}/run",))


def named(jobs: list[Job], name: str, is_full: bool) -> list[Job]:
    """Returns the jobs of a suite, or those with this name or path."""
    name = {"guided": "apps/guided"}.get(name, name.removeprefix("./").rstrip("/"))
    # `sim` is both a suite and the directory of a crate.
    if name != "sim" and (exact := [job for job in jobs if name in (job.name, job.path)]):
        return exact
    if os.access(ROOT / "tests" / name / "run", os.X_OK):
        return [program(name, Tier.SEPARATE)]
    prefixes = {"clients": ("clients/", "interop/"), "unit": ("unit/", "services/")}.get(name, (f"{name}/",))
    last_tier = Tier.FULL if is_full or name in ("apps", "checks") else Tier.EVERYDAY
    members = [job for job in jobs if f"{job.name}/".startswith(prefixes) or job.path.startswith(f"{name}/")]
    if not members:
        raise RunnerError(f"unknown suite '{name}'; see scripts/test --help, and scripts/test all --list")
    return [job for job in members if job.tier <= last_tier]
