"""The fixture of backups that version 0.4.0 wrote. Its data never expires.

To create it, run `python -m support.backup_fixture BINARY` in tests/ with that release.
"""

import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from support.backups import Dataset, small_cluster
from support.boto import client
from support.incidents import KEY
from support.nodes import ROOT, Node

ARCHIVE = ROOT / "tests/fixtures/backups-0.4.0/backups.tar.xz"
# Each backup's flags, and the environment of its node and its restore.
BACKUPS = {"full": ([], {}), "incremental": (["--incremental"], {}), "encrypted": ([], KEY)}
ITEMS, ITEM_BYTES = 3, 8_000


def content(name: str) -> bytes:
    """An object that fills several blocks, unless it would be stored incompressibly."""
    return b"0123456789" * (10 if name == "encrypted" else 60_000)


def text(number: int) -> str:
    return str(number) * ITEM_BYTES


def check(node: Node, name: str) -> None:
    assert client("s3", node.endpoint).get_object(Bucket="fixture", Key="object")["Body"].read() == content(name)
    items = client("dynamodb", node.endpoint).scan(TableName="data")["Items"]
    assert {item["id"]["S"]: item["text"]["S"] for item in items} == {str(number): text(number) for number in range(ITEMS)}


def write(binary: Path, directory: Path, name: str) -> None:
    flags, environment = BACKUPS[name]
    cluster = small_cluster(1, environment)
    [node] = cluster.nodes
    node.binary = binary
    with cluster:
        s3 = client("s3", node.endpoint)
        s3.create_bucket(Bucket="fixture")
        s3.put_object(Bucket="fixture", Key="object", Body=content(name))
        table = Dataset(node, "table")
        for number in range(ITEMS):
            client("dynamodb", node.endpoint).put_item(TableName=table.name, Item={"id": {"S": str(number)}, "text": {"S": text(number)}})
            if flags or number == ITEMS - 1:
                subprocess.run([binary, "backup", directory / name, *flags, "--endpoint", node.endpoint], check=True)


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as temporary, tarfile.open(ARCHIVE, "w:xz") as archive:
        for each in BACKUPS:
            write(Path(sys.argv[1]), Path(temporary), each)
            archive.add(Path(temporary) / each, each)
