"""Checks what `scripts/test` selects in this repository, and its budget."""

import re
import subprocess

import pytest
from runner import basic, cargo, costs
from runner.costs import TURNS, Costs, Entry, check_budget
from runner.impact import Impact, impact
from runner.jobs import Kind, Tier, discover, named
from runner.paths import ROOT
from runner.selection import select
from support.network import online

ALL_TURNS = range(1, TURNS + 1)


@pytest.fixture(scope="module")
def jobs():
    return discover()


def selected(jobs, paths, turn):
    return {job.name for job in select(jobs, Costs.load(), paths, turn).reasons}


@pytest.mark.parametrize("paths", [[], ["Cargo.lock"]], ids=["no base", "everything affected"])
def test_six_turns_run_the_everyday_suite_within_the_budget(jobs, paths):
    table = Costs.load()
    selections = [select(jobs, table, paths, turn).reasons for turn in ALL_TURNS]
    assert set().union(*selections) == {job for job in jobs if job.tier is Tier.EVERYDAY}
    for turn, selection in zip(ALL_TURNS, selections, strict=True):
        assert set(table.in_turn(jobs, turn)) <= set(selection), turn
    assert max(table.total(*selection) for selection in selections) <= costs.FURTHER_SECONDS_MAX


def test_the_rotation_fills_the_budget_that_changes_leave(jobs):
    table = Costs.load()
    selection = select(jobs, table, ["README.md"], 1).reasons
    left_out = [job for job in jobs if job.tier is Tier.EVERYDAY and job not in selection]
    assert table.total(*selection) + min(map(table.total, left_out)) > costs.FURTHER_SECONDS_MAX


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("crates/services/firehose/src/lib.rs", ["unit/services/firehose", "cluster/test_firehose.py", "cluster/test_firehose_parquet.py"]),
        ("crates/services/pipes/src/stage.rs", ["clients/test_stack_pipes.py", "cluster/test_forwarding.py"]),
        ("crates/tools/console/src/lib.rs", ["unit/tools/console", "console"]),
        ("cluster-configs/kubernetes/chart/values.yaml", ["kubernetes"]),
        ("cluster-configs/prometheus/alerts.yml", ["clients/test_alert_rules.py"]),
        ("crates/core/replica/src/group.rs", ["cluster/test_polls.py", "sim/creation"]),
        ("tests/cluster/test_chaos.py", ["cluster/test_chaos.py"]),
        ("tests/support/crash_loop.py", ["cluster/test_crash_loop.py"]),
        ("tests/interop/go/sqs_test.go", ["interop/go"]),
        ("README.md", ["clients/test_readme.py"]),
        ("docs/services/sns/filters.md", ["unit/formats/policy"]),
    ],
)
def test_a_change_selects_its_tests_in_every_turn(jobs, path, expected):
    names = {job.name for name in expected for job in named(jobs, name, is_full=False) if job.tier is Tier.EVERYDAY}
    assert names
    for turn in ALL_TURNS:
        assert names <= selected(jobs, [path], turn), turn


@pytest.mark.parametrize("path", "ARCHITECTURE.md CHANGELOG.md docs/internals/testing.md docs/operations/sizing.md".split())
def test_a_document_that_no_test_reads_invalidates_no_result(jobs, path):
    assert [job.name for job in jobs if job.kind is not Kind.CHECK and impact(job, path) < Impact.NONE] == []


def test_new_benchmark_results_invalidate_no_cluster_test(jobs):
    assert [job.name for job in jobs if job.suite == "cluster" and impact(job, "bench/peers/results.json") < Impact.NONE] == []


def test_a_change_to_the_soak_test_invalidates_only_its_own_result(jobs):
    affected = [job.name for job in jobs if job.kind is not Kind.CHECK and impact(job, "tests/soak/samples.py") < Impact.NONE]
    assert set(affected) - {"clients/test_test_selection.py"} == {"cluster/test_soak.py"}


def test_a_source_change_invalidates_every_result_of_the_binary(jobs):
    users = [job for job in jobs if job.kind in (Kind.PYTEST, Kind.PROGRAM)]
    assert all(impact(job, "crates/services/glue/src/lib.rs") < Impact.NONE for job in users)


def test_the_budget_check_names_the_costliest_test(jobs, capsys):
    table = Costs.load()
    job = next(job for job in jobs if job.tier is Tier.BASIC and job.kind is Kind.PYTEST)
    test = next(iter(table.by_test(job)))
    table.entries[job.name] = Entry(1, table.by_test(job) | {test: costs.BASIC_SECONDS_MAX})
    assert not check_budget(jobs, table)
    assert re.search(rf"basic tier exceeds its share.*\n.* s  {job.name}::{test}\n", capsys.readouterr().out)


def test_the_budget_check_requires_recorded_costs(jobs, capsys):
    table = Costs.load()
    del table.entries["clients/test_fifo.py"]
    assert not check_budget(jobs, table)
    assert re.search(r"scripts/test --record .*clients/test_fifo\.py", capsys.readouterr().out)


def test_the_basic_tier_covers_every_service(jobs):
    assert set(basic.SERVICE_TESTS) == {path.name for path in (ROOT / "crates/services").iterdir()}
    assert basic.FILES <= {job.name for job in jobs}


def test_every_test_file_belongs_to_a_job(jobs):
    tracked = subprocess.run(["git", "ls-files", "tests"], cwd=ROOT, capture_output=True, text=True, check=True).stdout.split()
    tests = [path for path in tracked if re.search(r"/(test_\w+\.py|run)$", path)]
    assert [path for path in tests if not any(f"{path}/".startswith(f"{job.path}/") for job in jobs)] == []


def test_the_tests_reuse_every_crate_of_cargo_quick():
    def features(*options):
        command = ["cargo", "tree", "--prefix=none", "--format={p} {f}", *options]
        # Cargo downloads the crates that no build has needed yet.
        with online():
            output = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout
        return set(output.replace(" (*)", "").splitlines())

    alias = re.search(r'^quick = "run (.*) --"$', (ROOT / ".cargo/config.toml").read_text(), re.MULTILINE)[1]
    assert ["--locked", *alias.replace("--features ", "--features levada/").split()] == list(cargo.QUICK)
    options = [option for option in cargo.QUICK if option not in ("--profile", "quick")]
    rebuilt = features(*options, "--edges=normal,build") - features(*options, "--workspace", "--edges=normal,build,dev")
    assert not rebuilt, "tests enable more features of these crates; add those to `test-features` in crates/cli/Cargo.toml"
