"""Runs the commands of the README and the getting started guide, on other ports and with the binary under test."""

import os
import pathlib
import re
import subprocess
import sys

import pytest
from support import nodes, panics

ROOT = pathlib.Path(__file__).resolve().parents[2]
COMMAND_TIMEOUT_S = 120
# Far from the defaults, so that a cluster which somebody runs beside the tests is left alone.
PORT_OFFSET = 10_000

BLOCK = re.compile(r"^```(sh|python)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def moved(text):
    """The block with other ports, and with the binary under test."""
    text = re.sub(r"127\.0\.0\.1:(456[678])", lambda m: f"127.0.0.1:{int(m[1]) + PORT_OFFSET}", text)
    return re.sub("target/quick/levada|cargo quick", '"$LEVADA_BIN"', text)


def run(script, tmp_path):
    """What a shell says in which the blocks are typed; ports, paths and the binary aside, nothing is set but by the README."""
    env = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "LEVADA_"))}
    env.update(
        LEVADA_BIN=str(nodes.binary()),
        LEVADA_CLUSTER_DIR=str(tmp_path / "cluster"),
        LEVADA_PORT_OFFSET=str(PORT_OFFSET),
        LEVADA_ENDPOINT=f"http://127.0.0.1:{4566 + PORT_OFFSET}",
        AWS_CONFIG_FILE=os.devnull,
        AWS_SHARED_CREDENTIALS_FILE=os.devnull,
        PATH=os.pathsep.join([str(pathlib.Path(sys.executable).parent), os.environ["PATH"]]),
    )
    shell = {"cwd": ROOT, "env": env, "capture_output": True, "text": True, "timeout": COMMAND_TIMEOUT_S}
    try:
        done = subprocess.run(["bash", "-euc", script], **shell)
        assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"
    finally:
        for log in [*tmp_path.glob("log"), *tmp_path.glob("cluster/n*/log")]:
            panics.watch(log)
        if (tmp_path / "cluster").exists():
            subprocess.run(["scripts/cluster", "down"], **shell)
    return done.stdout


def follow(page, tmp_path):
    """Starts the page's node, runs its other blocks in order, and returns their output."""
    if os.environ.get("LEVADA_TEST_ENDPOINT"):
        pytest.skip("starts its own nodes")
    blocks = BLOCK.findall((ROOT / page).read_text())
    # Earlier commands install the prerequisites.
    (start,) = (index for index, (_, text) in enumerate(blocks) if re.search(r"^cargo quick serve *(#|$)", text, re.MULTILINE))
    script = [
        f'"$LEVADA_BIN" serve --port {4566 + PORT_OFFSET} --data "{tmp_path}/data" 2>"{tmp_path}/log" &',
        "node=$!",
        "trap 'kill $node 2>/dev/null && wait $node || true' EXIT",
        f"until curl -fs http://127.0.0.1:{4566 + PORT_OFFSET}/health/ready; do kill -0 $node; sleep 0.1; done",
    ]
    for language, text in blocks[start + 1 :]:
        if "scripts/cluster up" in text:
            script.append("trap - EXIT; kill $node; wait $node || true")
        script.append(moved(text) if language == "sh" else f"python - <<'END'\n{moved(text)}END")
    return run("\n".join(script), tmp_path)


def test_readme(tmp_path):
    received, trace = follow("README.md", tmp_path).rsplit("}", 1)
    assert '"Body": "hello"' in received
    assert "orders" in trace


def test_getting_started(tmp_path):
    output = follow("docs/guides/getting-started.md", tmp_path)
    assert '"Body": "hello"' in output
    assert re.search("^(hello|from Python)$", output, re.MULTILINE)
    assert "It works." in output or "News" in output
    assert '"Body": "replicated"' in output
