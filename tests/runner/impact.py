"""Decides how a change to a file affects a job. CI's selection and the keys of recorded results both use it."""

import re
from collections.abc import Iterable
from enum import IntEnum, auto
from functools import cache

from runner import cargo
from runner.jobs import Job, Kind
from runner.sources import sources_of


class Impact(IntEnum):
    """From the most to the least likely to find a fault in the file."""

    # The file is one of the job's tests, or their subject.
    DIRECT = auto()
    # The tests use the file's service, or link its crate.
    RELATED = auto()
    # Their helpers do.
    INDIRECT = auto()
    # The job merely runs a program that contains the file. That invalidates a recorded result, but does not select the job.
    POSSIBLE = auto()
    NONE = auto()


# The words by which tests refer to a crate, by the name of its directory. A test file with one in its name is affected directly.
# A service without an entry is known by its name. A change to any other crate without an entry affects all tests.
KEYWORDS = {
    "agent": r"agent",
    "analytics": r"analytics|flink",
    "camera": r"video|camera",
    "cloudformation": r"cloudformation|stack|template|\bsam\b|cdk|serverless",
    "cloudtrail": r"cloudtrail|audit",
    "cloudwatch": r"cloudwatch|alarm|metric",
    "console": r"console",
    "dynamodb": r"dynamodb|table_stream|lease_command|kcl",
    "dynamodbstreams": r"dynamodbstreams|table_stream",
    "events": r"(?<!store_)events|eventbridge|event_rule|api_destination",
    "firehose": r"firehose|bucket_destination|channel",
    "flink": r"analytics|flink|sql",
    "glue": r"glue|parquet",
    "iam": r"iam|permission|simulate",
    "keys": r"kms|sns_signing",
    "kinesis": r"kinesis|kcl|channel",
    "kms": r"kms|(?<![a-z])sse",
    "lambda": r"lambda|function",
    "logs": r"(?<!\.)logs|log_metric",
    "media": r"video|camera",
    "pipes": r"pipes|forwarding",
    "runner": r"function",
    "s3": r"s3|bucket|versity",
    "scheduler": r"scheduler|(?<![a-z])schedules?\b",
    "sns": r"sns|topic|outbox|replay",
    "sql": r"sql",
    "sqs": r"sqs|queue|fifo|messages|attributes|visibility|poll|dead_letter|redrive|query_protocol",
    "ssm": r"ssm",
    "sts": r"(?<![a-z])sts|web_identity",
    "tagging": r"tagging|resource_tags",
}
# Matches the tests that find all services by listing the source tree.
ALL_SERVICES = r"crates/(services/)?\*"
# The jobs that use a file through another program, by the start of its path.
USERS = {
    "Containerfile": r"kubernetes/|package",
    "clients/rust/": r"interop/rust",
    "cluster-configs/kubernetes/": r"kubernetes/",
    "codegen/": r"test_reference|test_doc_checks|test_model_validation",
    "examples/": r"test_examples",
    "fuzz/": r"unit/fuzz",
    "packages/": r"package|test_dev_|test_default_install",
    "scripts/guide": r"apps/guided",
    "scripts/offline": r"test_test_scripts",
    "scripts/package": r"package|test_dev_image|test_default_install",
    "scripts/setup": r"test_setup",
    "scripts/soak": r"test_soak",
    "scripts/test": r"test_test_|test_setup",
    "tests/chaos/": r"test_chaos",
    "tests/runner/": r"test_test_|test_setup",
    "tests/soak/": r"test_soak",
}
BUILD_SETTINGS = ("Cargo.toml", "Cargo.lock", "rust-toolchain.toml", ".cargo/config.toml")
RUST_TEST_FILE = re.compile(r"/tests/|[/_]tests\.rs$")
# Includes the stored data of the README's plot.
DOCUMENTATION = re.compile(r"^docs/|\.md$|^bench/peers/results\.json$")


def strongest(job: Job, paths: Iterable[str]) -> Impact:
    return min((impact(job, path) for path in paths), default=Impact.NONE)


def impact(job: Job, path: str) -> Impact:
    if job.kind is Kind.CHECK:
        return Impact.POSSIBLE
    if DOCUMENTATION.search(path):
        return Impact.DIRECT if sources_of(job).mentions(path) else Impact.NONE
    if (users := users_pattern(path)) and users.search(job.name):
        return Impact.DIRECT
    if path in BUILD_SETTINGS:
        return Impact.RELATED
    if package := package_of(path):
        if RUST_TEST_FILE.search(path) or package.directory.startswith("tests/"):
            is_own = job.path == package.directory and (job.kind is Kind.RUST or bool(job.command))
            return Impact.DIRECT if is_own else Impact.NONE
        return impact_of_crate(job, package)
    return impact_of_other_file(job, path)


def impact_of_other_file(job: Job, path: str) -> Impact:
    sources = sources_of(job)
    if f"{path}/".startswith(f"{job.path}/"):
        return Impact.DIRECT
    if path in sources.helpers:
        return Impact.DIRECT if path.rpartition("/")[2].removesuffix(".py") in job.name else Impact.RELATED
    if job.kind in (Kind.RUST, Kind.SIMULATION):
        return Impact.DIRECT if sources.mentions(path) else Impact.NONE
    directory, _, name = path.rpartition("/")
    is_shared = not name.startswith("test_") and directory in ("tests", f"tests/{job.suite}") and name != "costs.json"
    if is_shared or path == "tests/clients/requirements.txt":
        return Impact.RELATED
    if re.match(r"tests/(clients|cluster|console|kubernetes|runner)/|tests/costs\.json", path):
        return Impact.NONE
    if sources.mentions(path):
        # A name without a directory, such as package.json, is ambiguous.
        return Impact.DIRECT if path in sources.imported_text or not path.startswith("tests/apps/") else Impact.POSSIBLE
    # The imports of a pytest file are known, but a program can run nested scripts.
    is_unused_helper = job.kind is Kind.PYTEST and re.match(r"tests/support/.*\.py", path)
    return Impact.NONE if is_unused_helper or path.startswith(("tests/apps/", "tests/interop/", "tests/soak/")) else Impact.POSSIBLE


@cache
def impact_of_crate(job: Job, package: cargo.Package) -> Impact:
    if job.path == package.directory:
        return Impact.DIRECT
    crate = package.directory.rpartition("/")[2]
    keywords = KEYWORDS.get(crate, crate if package.directory.startswith("crates/services/") else None)
    if job.kind is Kind.RUST:
        if not job.package:
            return Impact.POSSIBLE
        linked = map(cargo.linked_packages, (job.package.name, *job.package.dev_dependencies))
        return Impact.RELATED if any(package.name in names for names in linked) else Impact.NONE
    if package.name not in cargo.linked_packages("levada-sim" if job.kind is Kind.SIMULATION else "levada"):
        return Impact.NONE
    if not keywords:
        is_replication = package.directory.startswith("crates/core/") or crate == "engine"
        return Impact.DIRECT if is_replication and job.suite in ("sim", "cluster") else Impact.RELATED
    if job.kind is Kind.SIMULATION:
        return Impact.RELATED if job.name in ("sim/services", "sim/stacks", "sim/scale") else Impact.POSSIBLE
    sources = sources_of(job)
    if re.search(keywords, job.name):
        return Impact.DIRECT
    if re.search(keywords, sources.text):
        return Impact.RELATED
    # A program without Python sources is not analyzed, and can use any service.
    if not sources.text or re.search(f"{keywords}|{ALL_SERVICES}", sources.imported_text):
        return Impact.INDIRECT
    return Impact.POSSIBLE


@cache
def package_of(path: str) -> cargo.Package | None:
    return next((package for package in cargo.packages().values() if path.startswith(f"{package.directory}/")), None)


@cache
def users_pattern(path: str) -> re.Pattern[str] | None:
    return next((re.compile(pattern) for prefix, pattern in USERS.items() if path.startswith(prefix)), None)
