"""The packages for 64-bit Arm: refused by other processors, and a broker where they belong, which qemu acts out."""

import os
import subprocess
import tarfile
from pathlib import Path

import pytest
from support.aws import sqs_client
from support.network import online
from support.nodes import Cluster

ROOT = Path(__file__).resolve().parents[3]
# As a Raspberry Pi 5 has them. Some kernels have pages of 64 KiB, which qemu does not map whole.
PAGE_BYTES = 16 * 1024


def fails(*command: object, cwd: Path) -> str:
    """What a command says that must fail."""
    done = subprocess.run([str(word) for word in command], cwd=cwd, check=False, capture_output=True, text=True)
    assert done.returncode != 0, done.stdout
    return done.stdout + done.stderr


def only(directory: Path, pattern: str) -> Path:
    """The one file of that pattern."""
    (found,) = directory.glob(pattern)
    return found


@pytest.fixture(scope="module")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory with all kinds."""
    to = tmp_path_factory.mktemp("packages")
    with online():
        subprocess.run([ROOT / "scripts/package", "--target", "aarch64-unknown-linux-gnu", "--to", to], check=True)
    return to


@pytest.fixture(scope="module")
def image(packages: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The files of the image."""
    tree = tmp_path_factory.mktemp("image")
    with tarfile.open(only(packages, "levada-*-image-arm64.tar")) as blobs:
        for blob in blobs:
            content = blobs.extractfile(blob)
            assert content
            if content.read(2) == b"\x1f\x8b":
                content.seek(0)
                with tarfile.open(fileobj=content) as layer:
                    layer.extractall(tree, filter="data")
    return tree


def test_a_message_outlives_a_restart(image: Path) -> None:
    cluster = Cluster(1)
    (node,) = cluster.nodes
    node.binary = image / "levada"
    node.wrap = ["qemu-aarch64-static", "-p", str(PAGE_BYTES), "-L", str(image)]
    with cluster:
        sqs = sqs_client(node.endpoint)
        queue = sqs.create_queue(QueueName="orders")["QueueUrl"]
        sqs.send_message(QueueUrl=queue, MessageBody="one")
        node.kill()
        cluster.start()
        assert sqs.receive_message(QueueUrl=queue, WaitTimeSeconds=20)["Messages"][0]["Body"] == "one"


@pytest.mark.skipif(os.uname().machine == "aarch64", reason="they belong here")
def test_another_processor_refuses_them(packages: Path, tmp_path: Path) -> None:
    pip = ("python", "-m", "pip", "install", "--no-index", "--no-deps", "--target", tmp_path / "python")
    wheel = only(packages, "levada-*.whl")
    assert "not a supported wheel on this platform" in fails(*pip, wheel, cwd=tmp_path)
    subprocess.run([*pip, "--platform", "manylinux2014_aarch64", wheel], check=True)
    assert "EBADPLATFORM" in fails("npm", "install", "--offline", only(packages, "levada-*-linux-arm64.tgz"), cwd=tmp_path)
    described = subprocess.run(["dpkg-deb", "--field", only(packages, "levada_*.deb")], check=True, capture_output=True, text=True)
    assert "\nArchitecture: arm64\n" in described.stdout
