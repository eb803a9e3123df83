"""A Flink as `levada sql --pom` brings it, kept from one run to the next, and the command itself."""

import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import boto3
import pytest
from support.network import online
from support.nodes import Node, binary
from support.programs import Program, eventually

# A JVM that plans its first query on two busy cores.
START_S = 240


class Query(Program):
    """A running `levada sql`."""

    def interrupt(self) -> None:
        """Ctrl-C. Returns when it has ended well."""
        self.process.send_signal(signal.SIGINT)
        eventually(lambda: self.process.poll() is not None, START_S)
        assert self.process.returncode == 0, self.log()

    def shows(self, text: str) -> None:
        """Returns when it has said this."""
        eventually(lambda: text in self.log() or self.process.poll() is not None, START_S)
        assert text in self.log(), f"it ended with {self.process.poll()} and never said {text!r}"


@pytest.fixture(scope="session")
def flink(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Where Flink is."""
    target = Path(os.environ.get("CARGO_TARGET_DIR") or Path(__file__).resolve().parents[3] / "target")
    directory = target.resolve() / "apps" / "sql" / "flink"
    pom = tmp_path_factory.mktemp("maven") / "flink.xml"
    pom.write_text(subprocess.check_output([binary(), "sql", "--pom"], text=True))
    done = directory / "pom.xml"
    if not done.exists() or done.read_text() != pom.read_text():
        command = ["mvn", "-B", "-ntp", "-q", "-f", pom, f"-Dflink.directory={directory}", "package"]
        with online():
            subprocess.run(command, check=True, timeout=600)
        done.write_text(pom.read_text())
    return directory


@pytest.fixture
def environment(node: Node, flink: Path) -> dict[str, str]:
    """What the command finds the node and Flink by."""
    known = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "LEVADA_"))}
    return known | {
        "AWS_ENDPOINT_URL": node.endpoint,
        "AWS_ACCESS_KEY_ID": "any",
        "AWS_SECRET_ACCESS_KEY": "any",
        "AWS_DEFAULT_REGION": "us-east-1",
        "LEVADA_FLINK": str(flink),
    }


@pytest.fixture
def sql(environment: dict[str, str], tmp_path: Path) -> Iterator[Callable[..., Query]]:
    """Starts `levada sql` with some arguments."""
    queries: list[Query] = []

    def sql(*arguments: str) -> Query:
        log = tmp_path / f"sql-{len(queries)}.log"
        queries.append(Query([binary(), "sql", *arguments], log, cwd=tmp_path, env=environment))
        return queries[-1]

    yield sql
    for query in queries:
        query.kill()
        print(f"-- {' '.join(map(str, query.command[1:]))}\n{query.log()}")


@pytest.fixture
def kinesis(node: Node):
    """A client of the node."""
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any", "region_name": "us-east-1"}
    return boto3.client("kinesis", endpoint_url=node.endpoint, **keys)
