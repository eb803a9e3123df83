"""The commands of docs/operations/cluster.md, run as they are written: on other ports, in a directory of their own."""

import os
import pathlib
import re
import signal
import subprocess

from support import nodes, panics

ROOT = pathlib.Path(__file__).resolve().parents[2]
WALK_TIMEOUT_S = 300
# The end of a failed walk names the cause. It is shown first, as reports cut what is long.
END_CHARS = 1_500
# Far from the defaults and from the README's test.
PORT_OFFSET = 11_000
BLOCK = re.compile(r"^```sh\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def moved(text):
    """The block with other ports."""
    # A doctor that warns, as it does of an empty disk's neighbour, must not end the walk.
    text = re.sub(r"^(levada doctor[^#\n]*)", r"\1 || [ $? = 3 ] ", text, flags=re.MULTILINE)
    return re.sub(r"127\.0\.0\.1:(456[6-9]|710[1-4])", lambda m: f"127.0.0.1:{int(m[1]) + PORT_OFFSET}", text)


def test_the_walk(tmp_path):
    """One shell from the first block to the last."""
    blocks = [moved(text) for text in BLOCK.findall((ROOT / "docs/operations/cluster.md").read_text())]
    assert len(blocks) >= 7
    commands = tmp_path / "bin"
    commands.mkdir()
    (commands / "levada").symlink_to(nodes.binary())
    env = {name: value for name, value in os.environ.items() if not name.startswith("LEVADA_")}
    env.update(
        LEVADA_BIN=str(nodes.binary()),
        LEVADA_CLUSTER_DIR=str(tmp_path / "cluster"),
        LEVADA_PORT_OFFSET=str(PORT_OFFSET),
        LEVADA_ENDPOINT=f"http://127.0.0.1:{4566 + PORT_OFFSET}",
        PATH=os.pathsep.join([str(commands), os.environ["PATH"]]),
    )
    (tmp_path / "scripts").mkdir()
    (tmp_path / "scripts/cluster").write_text(f'#!/bin/sh\nexec "{ROOT}/scripts/cluster" "$@"\n')
    (tmp_path / "scripts/cluster").chmod(0o755)
    script = "\n".join(["set -x", "scripts/cluster up", *blocks])
    shell = {"cwd": tmp_path, "env": env, "text": True, "stdin": subprocess.DEVNULL}
    log = tmp_path / "walk.log"
    with open(log, "wb") as out:
        walk = subprocess.Popen(["bash", "-euc", script], stdout=out, stderr=out, start_new_session=True, **shell)
        try:
            code = walk.wait(WALK_TIMEOUT_S)
        finally:
            try:
                os.killpg(walk.pid, signal.SIGKILL)  # the fourth node, if it is still there; the group is this test's
            except ProcessLookupError:
                pass
            for node_log in [log, *tmp_path.glob("**/n[0-9]/log")]:
                panics.watch(node_log)
            subprocess.run(["scripts/cluster", "down"], capture_output=True, timeout=60, **shell)
    said = log.read_text()
    # A doctor that warns, as it does of an empty disk's neighbour, is no failure of the walk.
    assert code in (0, 3), f"it ended with\n{said[-END_CHARS:]}\nand said in all\n{said}"
    for words in ("is led by", "preferred leader", "leads no partitions", "was removed", "was replaced"):
        assert words in said, f"{words!r} is missing in\n{said}"
