"""Runs `scripts/test` in a small repository, and checks the isolation of `scripts/offline`."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys

import pytest
from support.nodes import ROOT

ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("LEVADA_", "CARGO_"))}
SUCCEEDS = "scripts/setup scripts/lint scripts/build-released target/quick/levada-sim target/release/levada-sim"
# Logs its name and seed, then runs the command that the test chose.
APPLICATION = 'echo "{name} $LEVADA_TEST_SEED" >>target/runs; eval "${name}"; echo "1 passed, 0 failed"'
CARGO = """[ "$1" != metadata ] || echo '{"packages": []}'"""


class Repository:
    """A repository with the real runner, and the trivial applications a, b and c."""

    def __init__(self, path):
        self.path = path
        programs = dict.fromkeys(SUCCEEDS.split(), "") | {"target/bin/cargo": CARGO, "scripts/offline": 'shift; exec "$@"'}
        programs |= {f"tests/apps/{name}/run": APPLICATION.format(name=name) for name in "abc"}
        programs["target/test-venv/bin/python"] = f'exec "{sys.executable}" "$@"'
        for name, body in programs.items():
            self.write(name, f"#!/bin/sh\n{body}\n").chmod(0o755)
        shutil.copy(ROOT / "scripts/test", path / "scripts")
        shutil.copytree(ROOT / "tests/runner", path / "tests/runner")
        # At normal priority, so that other tests cannot starve this one.
        (path / "scripts/idly").symlink_to(shutil.which("setsid"))
        self.write(".gitignore", "target\n__pycache__\n")
        self.write("tests/pytest.ini", "[pytest]\npythonpath = .\nmarkers = slow\n")
        self.git("init", "--quiet")

    def write(self, name, text):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text)
        return self.path / name

    def git(self, *arguments):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments], cwd=self.path, check=True)

    def commit(self, count=1):
        self.git("add", "--all")
        for _ in range(count):
            self.git("commit", "--quiet", "--allow-empty", "--message=change")

    def run(self, *arguments, **variables):
        environment = ENVIRONMENT | {"PATH": f"{self.path}/target/bin:{os.environ['PATH']}"} | variables
        command = [sys.executable, self.path / "scripts/test", *arguments]
        return subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, start_new_session=True)

    def run_all(self, *options, **commands):
        """Returns whether the run passed, the applications that ran, and their seed."""
        runs = self.write("target/runs", "")
        result = self.run("all", *options, **commands)
        seed = re.search(r"LEVADA_TEST_SEED=(\d+)", result.stdout)[1]
        assert result.returncode != 0 or re.search(r"^apps +\S+ +3 +0 +0$", result.stdout, re.MULTILINE), result.stdout
        return result.returncode == 0, runs.read_text().replace(f" {seed}\n", ""), seed


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path)


def test_only_failed_and_interrupted_suites_run_again(repository):
    passed, ran, seed = repository.run_all(a="exit 1", c="kill 0")
    assert (passed, ran) == (False, "abc")
    assert repository.run_all() == (True, "ac", seed)
    assert repository.run_all()[:2] == (True, "")


def test_sigterm_stops_the_nested_programs_of_a_background_run(repository):
    # A shell starts background commands with SIGINT ignored.
    handler = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        result = repository.run("apps/a", a='sh -c "kill $PPID; sleep 30; touch target/finished"')
    finally:
        signal.signal(signal.SIGINT, handler)
    assert result.returncode == 1 and "the run was interrupted" in result.stdout, result.stdout
    assert not (repository.path / "target/finished").exists()


def test_a_change_repeats_only_the_jobs_that_it_can_affect(repository):
    repository.write("tests/apps/c/test_c.py", 'PAGE = "manual/c.md"')
    seed = repository.run_all()[2]
    edits = {"README.md": "", "manual/other.md": "", "manual/c.md": "c", "tests/apps/b/app.py": "b", "untracked.rs": "abc"}
    for path, expected in edits.items():
        repository.write(path, "edited")
        assert repository.run_all()[:2] == (True, expected), path
    _, ran, new_seed = repository.run_all("--restart")
    assert ran == "abc" and new_seed != seed


def test_all_skips_the_jobs_that_passed_alone_in_their_full_form(repository):
    for arguments in (["apps/a"], ["--full", "apps/b", "apps/c"]):
        assert repository.run(*arguments).returncode == 0
    assert repository.run("--full", "apps/c", c="exit 1").returncode == 1
    assert repository.run_all()[:2] == (True, "ac")


def test_a_result_is_not_recorded_if_its_input_changed_during_the_run(repository):
    repository.write("tests/apps/b/app.py", "original")
    repository.run_all(b="echo edited >tests/apps/b/app.py")
    repository.write("tests/apps/b/app.py", "original")
    assert repository.run_all()[:2] == (True, "b")


def test_every_kind_of_pytest_failure_fails_its_file(repository):
    bodies = {
        "passes": "def test_a(): pass",
        "is_slow": "@pytest.mark.slow\ndef test_a(): assert False",
        "skips": "def test_a(): pytest.skip('needs root')",
        "fails": "def test_a(): assert 1 == 2",
        "fails_to_import": "import missing_module",
        "fails_in_teardown": "@pytest.fixture\ndef node():\n  yield\n  1 / 0\ndef test_a(node): pass",
    }
    for name, body in bodies.items():
        repository.write(f"tests/cluster/test_{name}.py", f"import pytest\n{body}\n")
    result = repository.run("cluster", "--record")
    assert result.returncode == 1 and result.stdout.endswith("2 passed, 3 failed, 1 skipped\n"), result.stdout
    assert "test_a: Skipped: needs root" in result.stdout and "E   assert 1 == 2" in result.stdout
    recorded = json.loads((repository.path / "tests/costs.json").read_text())
    assert {name: list(entry["seconds"]) for name, entry in recorded.items()} == {
        "cluster/test_passes.py": ["test_a"],
        "cluster/test_is_slow.py": [],
        "cluster/test_skips.py": ["test_a"],
    }


def test_a_crashed_worker_fails_the_run_and_its_file_is_not_recorded(repository):
    repository.write("tests/cluster/test_crashes.py", "import os\ndef test_a(): os._exit(1)\ndef test_b(): pass")
    repository.write("tests/cluster/test_passes.py", "def test_a(): pass")
    result = repository.run("cluster", "--record")
    assert result.returncode == 1 and "test_crashes.py::test_a" in result.stdout, result.stdout
    assert "test_crashes" not in (repository.path / "tests/costs.json").read_text()


def test_a_skip_is_counted_although_the_summary_of_its_program_omits_it(repository):
    result = repository.run("all", a="echo 'SKIPPED [1] test_consumer.py:1: requires a JVM'")
    assert " passed, 0 failed, 1 skipped\n" in result.stdout, result.stdout


def test_the_report_ends_with_the_tools_to_install(repository):
    repository.write("scripts/setup", "#!/bin/sh\necho 'setup: install the following:'; echo '  cmake'; exit 1\n")
    result = repository.run("all")
    assert result.returncode == 1 and "\n  cmake\n" in result.stdout.partition("== failures")[2], result.stdout


def test_each_landing_takes_the_next_turn_whatever_its_number_of_commits(repository):
    def plan(*options):
        result = repository.run("ci", *options)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout.splitlines()[0]

    repository.commit()
    lines = [plan()]
    assert "only the rotation applies" in lines[0]
    for commits in (6, 1, 12, 3, 6):
        repository.write("tests/apps/a/file", str(len(lines)))
        repository.commit(commits)
        lines.append(plan())
    assert sorted(re.search(r"turn (\d)", line)[1] for line in lines) == list("123456")
    assert "1 files changed" in lines[-1]
    assert plan("--list") == lines[-1]
    assert "only the rotation applies" in plan("--list", "--base", "0" * 40)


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
