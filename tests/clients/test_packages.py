"""What people install, packed from the binary under test and used as they would: on an empty directory, without this checkout."""

import json
import os
import re
import subprocess
import sys
import textwrap
import time
from pathlib import Path

import pytest
from support import nodes, panics
from support.network import online

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
COMMAND_TIMEOUT_S = 300
BUILD_TIMEOUT_S = 3600


def run(*command, **options):
    """A command's output; what it said is shown if it fails."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "LEVADA_", "PYTEST_"))}
    options = {"env": environment, "timeout": COMMAND_TIMEOUT_S, **options}
    done = subprocess.run([str(word) for word in command], check=False, capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{command}\n{done.stdout}\n{done.stderr}"
    return done.stdout


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    """The directory with a package of each kind that can be made without the network."""
    if os.environ.get("LEVADA_TEST_ENDPOINT"):
        pytest.skip("packs a binary of ours")
    to = tmp_path_factory.mktemp("packages")
    run(ROOT / "scripts" / "package", "--program", nodes.binary(), "--to", to, "archive", "debian", "wheel", "npm", timeout=BUILD_TIMEOUT_S)
    return to


def only(directory, pattern):
    """The one file of that pattern."""
    (found,) = directory.glob(pattern)
    return found


def run_readme_example(binary, directory):
    """Starts the installed binary in `directory` and runs the README's first example against it."""
    (port,) = nodes.free_ports(1)
    example = re.search(r"```sh\n([^`]*aws sqs send-message[^`]*)```", (ROOT / "README.md").read_text())[1]
    example = example.replace("127.0.0.1:4566", f"127.0.0.1:{port}")
    assert f"--endpoint-url http://127.0.0.1:{port}" in example
    options = {"cwd": directory, "env": {"HOME": str(directory), "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}}
    log = panics.watch(directory / "log")
    with log.open("w") as stderr, subprocess.Popen([binary, "serve", "--port", str(port)], stderr=stderr, **options) as node:
        try:
            deadline = time.monotonic() + COMMAND_TIMEOUT_S
            while subprocess.run(["curl", "-fsm5", f"http://127.0.0.1:{port}/health/ready"], check=False, **options).returncode:
                assert node.poll() is None and time.monotonic() < deadline, log.read_text()
                time.sleep(0.1)
            assert '"Body": "hello"' in run("bash", "-euc", example, **options)
        finally:
            node.kill()
    assert (directory / "levada-data").is_dir()


def test_cargo_installs_from_a_git_url(tmp_path):
    """Builds the last commit with the settings of `cargo quick`."""
    if os.environ.get("LEVADA_TEST_ENDPOINT"):
        pytest.skip("builds its own binary")
    toolchain = run("rustup", "show", "active-toolchain", cwd=ROOT).split()[0]
    install = ["cargo", f"+{toolchain}", "install", "--locked", "--git", ROOT.as_uri(), "levada", "--root", tmp_path]
    quick = ["--profile", "quick", "--no-default-features", "--config", ROOT / ".cargo/config.toml"]
    # In a shared directory, Cargo would install the artifacts of an earlier build, even of another commit.
    target = tmp_path / "target"
    with online():
        run(*install, *quick, "--target-dir", target, cwd=tmp_path, timeout=BUILD_TIMEOUT_S)
    run_readme_example(tmp_path / "bin/levada", tmp_path)


def test_dpkg_installs_the_debian_package(packages, tmp_path):
    """Skips the configuration step, which needs root privileges to create the service's user."""
    package = only(packages, "levada_*.deb")
    assert "Inst levada" in run("apt-get", "install", "--simulate", "--reinstall", package)
    root = tmp_path / "root"
    (root / "var/lib/dpkg").mkdir(parents=True)
    run("dpkg", f"--root={root}", f"--log={os.devnull}", "--force-not-root,bad-path", "--unpack", package)
    run_readme_example(root / "usr/bin/levada", tmp_path)


def test_the_archive_runs_where_it_is_unpacked(packages, tmp_path):
    archive = only(packages, "levada-*-linux-x86_64.tar.gz")
    run("tar", "-xzf", archive, cwd=tmp_path)
    (tree,) = tmp_path.iterdir()
    assert run(tree / "bin" / "levada", "version").startswith("levada 0.")
    assert ".TH levada-serve 1" in (tree / "share/man/man1/levada-serve.1").read_text()
    run("bash", "-n", tree / "share/bash-completion/completions/levada")
    configuration = tree / "etc/levada/levada.toml"
    assert "/var/lib/levada" in configuration.read_text()
    run_readme_example(tree / "bin/levada", tmp_path)


def test_the_debian_package_is_a_service_that_keeps_its_data(packages):
    package = only(packages, "levada_*_amd64.deb")
    assert "levada" in run("dpkg-deb", "--field", package, "Package")
    listed = run("dpkg-deb", "--contents", package)
    for path in ("./usr/bin/levada", "./etc/levada/levada.toml", "./lib/systemd/system/levada.service", "./usr/share/man/man1/levada.1.gz"):
        assert path in listed.replace("./usr/lib/", "./lib/"), path
    assert "root/root" in listed and "/var/lib/levada" not in listed


def test_a_test_of_pytest_gets_a_broker_of_its_own(packages, tmp_path):
    """The wheel in a fresh environment that sees the AWS SDK of this one."""
    run(sys.executable, "-m", "venv", "--system-site-packages", tmp_path / "venv")
    python = tmp_path / "venv" / "bin" / "python"
    run(python, "-m", "pip", "install", "--no-index", "--no-deps", only(packages, "levada-*.whl"))
    run_readme_example(tmp_path / "venv/bin/levada", tmp_path)
    outer = next(path for path in sys.path if path.endswith("site-packages"))
    (tmp_path / "test_orders.py").write_text(
        textwrap.dedent("""
            import boto3


            def test_an_order_arrives(levada):
                sqs = boto3.client("sqs")
                queue = sqs.create_queue(QueueName="orders")["QueueUrl"]
                assert queue.startswith(levada.endpoint_url)
                sqs.send_message(QueueUrl=queue, MessageBody="one")
                assert sqs.receive_message(QueueUrl=queue, WaitTimeSeconds=5)["Messages"][0]["Body"] == "one"


            def test_the_next_one_starts_empty(levada):
                assert levada.client("sqs").list_queues().get("QueueUrls", []) == []
        """)
    )
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "PYTHONPATH": outer}
    assert "2 passed" in run(python, "-m", "pytest", "-q", "test_orders.py", cwd=tmp_path, env=environment)


def test_a_program_of_node_gets_a_broker_of_its_own(packages, tmp_path):
    (tmp_path / "package.json").write_text('{"type": "module"}')
    run("npm", "install", "--offline", "--no-audit", "--no-fund", only(packages, "levada-*.tgz"), cwd=tmp_path)
    run_readme_example(tmp_path / "node_modules/.bin/levada", tmp_path)
    (tmp_path / "orders.js").write_text(
        textwrap.dedent("""
            import { start } from "levada";

            const broker = await start();
            const answer = await fetch(`${broker.endpoint}/?Action=CreateQueue&QueueName=orders&Version=2012-11-05`, {
              headers: { accept: "application/json" },
            });
            console.log(JSON.stringify({ status: answer.status, body: await answer.json(), endpoint: broker.endpoint }));
            await broker.stop();
        """)
    )
    said = json.loads(run("node", "orders.js", cwd=tmp_path))
    assert said["status"] == 200
    assert said["body"]["CreateQueueResponse"]["CreateQueueResult"]["QueueUrl"].startswith(said["endpoint"])
