"""The commands of docs/operations/security.md, run as they are written: on another port, in a directory of their own."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

from support.nodes import binary, free_ports

ROOT = Path(__file__).resolve().parents[2]
BLOCK = re.compile(r"^```sh\n(.*?)^```$", re.MULTILINE | re.DOTALL)
WALK_TIMEOUT_S = 120


def test_the_walk(tmp_path):
    """One shell from the first block to the last."""
    (port,) = free_ports(1)
    blocks = BLOCK.findall((ROOT / "docs/operations/security.md").read_text())
    assert len(blocks) >= 7
    started = 'until curl -sf "$LEVADA_ENDPOINT/health/ready"; do sleep 0.05; done'
    script = "\n".join(["set -x", blocks[0], started, *blocks[1:]]).replace("127.0.0.1:4566", f"127.0.0.1:{port}")
    commands = tmp_path / "bin"
    commands.mkdir()
    (commands / "levada").symlink_to(binary())
    env = {name: value for name, value in os.environ.items() if not name.startswith(("LEVADA_", "AWS_"))}
    env.update(
        LEVADA_HTTP_LISTEN=f"127.0.0.1:{port}",
        LEVADA_ENDPOINT=f"http://127.0.0.1:{port}",
        AWS_CONFIG_FILE=str(tmp_path / "none"),
        PATH=os.pathsep.join([str(commands), str(Path(sys.executable).parent), os.environ["PATH"]]),
    )
    log = tmp_path / "walk.log"
    with open(log, "wb") as out:
        walk = subprocess.Popen(
            ["bash", "-euc", script], stdout=out, stderr=out, stdin=subprocess.DEVNULL, cwd=tmp_path, env=env, start_new_session=True
        )
        try:
            code = walk.wait(WALK_TIMEOUT_S)
        finally:
            try:
                os.killpg(walk.pid, signal.SIGKILL)  # the node; the group is this test's
            except ProcessLookupError:
                pass
    said = log.read_text()
    assert code == 0, said
    for words in ("user/shop", "access denied, as expected", "user/shop is denied", "levada_auth_reported_total", "AWS_SECRET_ACCESS_KEY=", "is complete", "card 4711"):
        assert words in said, f"{words!r} is missing in\n{said}"
