"""The archive of a profile-guided build holds a broker, which counts nothing any more."""

import subprocess
import tarfile
from pathlib import Path

import pytest
from support.aws import sqs_client
from support.network import online
from support.nodes import Cluster

ROOT = Path(__file__).resolve().parents[3]


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The one in the archive."""
    to = tmp_path_factory.mktemp("packages")
    with online():
        subprocess.run([ROOT / "scripts/package", "--guided", "--to", to, "archive"], check=True)
    (archive,) = (file for file in to.glob("*.tar.gz") if not file.name.endswith("-debug.tar.gz"))
    with tarfile.open(archive) as files:
        files.extractall(to, filter="data")
    (found,) = to.glob("*/bin/levada")
    return found


def test_it_is_not_the_program_that_counts(program: Path) -> None:
    assert b"__llvm_prf_cnts" not in program.read_bytes()


def test_a_message_outlives_the_node_that_took_it(program: Path) -> None:
    cluster = Cluster(3)
    for node in cluster.nodes:
        node.binary = program
    with cluster:
        first, second, _ = cluster.nodes
        sqs = sqs_client(first.endpoint)
        queue = sqs.create_queue(QueueName="orders")["QueueUrl"]
        sqs.send_message(QueueUrl=queue, MessageBody="one")
        first.kill()
        received = sqs_client(second.endpoint).receive_message(QueueUrl=queue, WaitTimeSeconds=20)
        assert received["Messages"][0]["Body"] == "one"
