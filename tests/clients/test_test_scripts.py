"""Resuming `scripts/test all`, and the isolation of `scripts/offline`."""

import os
import re
import shutil
import socket
import subprocess
import sys

import pytest
from support.nodes import ROOT

ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("LEVADA_", "CARGO_"))}
SUCCEEDS = "scripts/setup scripts/lint scripts/offline scripts/build-released tests/interop/sdk/run target/debug/levada-sim"
# Logs its name and seed, then runs the command that the test chose.
APPLICATION = 'echo "{name} $LEVADA_TEST_SEED" >>target/runs; eval "${name}"; echo "1 passed, 0 failed"'


@pytest.fixture
def run_all(tmp_path):
    """Runs the script in a repository with trivial suites. Returns its status, the applications that ran, and their seed."""
    programs = dict.fromkeys([*SUCCEEDS.split(), "target/tools/bin/cargo", "target/test-venv/bin/python"], "")
    programs |= {f"tests/apps/{name}/run": APPLICATION.format(name=name) for name in "abc"}
    for path, body in programs.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / path).chmod(0o755)
    shutil.copy(ROOT / "scripts/test", tmp_path / "scripts")
    # At normal priority, so that other tests cannot starve this one.
    (tmp_path / "scripts/idly").symlink_to(shutil.which("setsid"))
    (tmp_path / ".gitignore").write_text("target\n")
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)

    def run(*options, **commands):
        (tmp_path / "target/runs").write_text("")
        command = [tmp_path / "scripts/test", "all", *options]
        result = subprocess.run(command, env=ENVIRONMENT | commands, capture_output=True, text=True, timeout=300, start_new_session=True)
        seed = re.search(r"LEVADA_TEST_SEED=(\d+)", result.stdout)[1]
        assert result.returncode != 0 or result.stdout.endswith("3 passed, 0 failed, 0 skipped\n")
        return result.returncode == 0, (tmp_path / "target/runs").read_text().replace(f" {seed}\n", ""), seed

    return run


def test_only_failed_and_interrupted_suites_run_again(run_all):
    passed, ran, seed = run_all(a="exit 1", c="kill 0")
    assert (passed, ran) == (False, "abc")
    assert run_all() == (True, "ac", seed)
    assert run_all() == (True, "", seed)


def test_a_source_change_or_a_restart_runs_everything_with_a_new_seed(run_all, tmp_path):
    runs = [run_all(), run_all("--restart")]
    (tmp_path / "untracked.rs").write_text("")
    runs.append(run_all())
    assert [ran for _, ran, _ in runs] == ["abc"] * 3
    assert len({seed for _, _, seed in runs}) == 3


def test_an_offline_program_reaches_only_its_own_loopback():
    with socket.create_server(("127.0.0.1", 0)) as outside:
        program = f"""import socket
assert socket.socket().connect_ex({outside.getsockname()}) != 0
assert not open("/proc/net/route").readlines()[1:]
inside = socket.create_server(("127.0.0.1", 0))
socket.create_connection(inside.getsockname())
"""
        result = subprocess.run([ROOT / "scripts/offline", sys.executable, "-c", program], env=ENVIRONMENT, capture_output=True, text=True)
    if "cannot create a network namespace" in result.stderr:
        pytest.skip("the system allows no network namespace")
    assert result.returncode == 0, result.stderr
