"""A node whose data directory is where a volume is mounted, as in a container: damaged, it heals in its place."""

import os
import stat
import subprocess

import pytest
from support.nodes import Cluster
from support.sqs import Client

UNSHARE = ["unshare"] if os.geteuid() == 0 else ["unshare", "--map-root-user"]
# The directory is mounted on itself, for the node alone: it can't be renamed then, and it can be looked at from here.
MOUNT = [*UNSHARE, "--mount", "--propagation", "private", "sh", "-c", 'mount --bind "$0" "$0" || exit 77; exec "$@"']


@pytest.fixture
def cluster(tmp_path):
    """Three nodes, of which the last has a volume."""
    (tmp_path / "probe").mkdir()
    probe = subprocess.run([*MOUNT, tmp_path / "probe", "true"], capture_output=True, text=True)
    if probe.returncode:
        pytest.skip(f"nothing can be mounted here: {probe.stderr.strip()}")
    cluster = Cluster(3, tmp_path / "cluster")
    volume = cluster.nodes[2]
    volume.data_dir.mkdir(parents=True)
    volume.wrap = [*MOUNT, str(volume.data_dir)]
    with cluster:
        yield cluster


def number(node):
    """Who the node is."""
    return node.document("/_levada/status")["node"]


def test_a_damaged_volume_is_refilled_in_its_place(cluster):
    client = Client(cluster.endpoints[0], timeout_s=30)
    url = client.call("CreateQueue", QueueName="kept")["QueueUrl"]
    sent = [f"message {n}" for n in range(50)]
    for body in sent:
        client.call("SendMessage", QueueUrl=url, MessageBody=body)
    client.close()
    node = cluster.nodes[2]
    was = number(node)
    node.kill()
    for path in (node.data_dir / "log").glob("*.raftlog"):
        # All but the magic, so that it is a log and not an empty one.
        begin = bytes(byte ^ 0x5A for byte in path.read_bytes()[64:4096])
        with open(path, "r+b") as file:
            file.seek(64)
            file.write(begin)
    node.start(timeout_s=120)
    cluster.wait_whole(timeout_s=120)
    assert number(node) != was
    aside = node.data_dir / "damaged-1"
    assert (aside / "node.json").exists() and any((aside / "log").iterdir())
    assert stat.S_IMODE(node.data_dir.stat().st_mode) == 0o700

    # What the others had is on the volume again: one of them can be lost.
    cluster.nodes[0].kill()
    client = Client(node.endpoint, timeout_s=60)
    got = set()
    while len(got) < len(sent):
        answer = client.call(
            "ReceiveMessage", QueueUrl=url.replace(cluster.endpoints[0], node.endpoint), MaxNumberOfMessages=10, WaitTimeSeconds=5
        )
        assert answer.get("Messages"), f"{len(got)} of {len(sent)}"
        got |= {message["Body"] for message in answer["Messages"]}
    assert got == set(sent)
    client.close()
