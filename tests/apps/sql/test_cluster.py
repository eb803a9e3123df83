"""A session cluster of Flink's: workers and broker are killed while a query writes, and each window is told rightly."""

import os
import re
import urllib.request
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import START_S
from streams import BEGIN_MS, close_windows, come, make, put
from support.nodes import free_ports
from support.programs import Program, eventually

TRUCKS = 10
SHARDS = 2
COUNT = """\
INSERT INTO truck-counts
SELECT truck, window_start, COUNT(*) AS positions
FROM TABLE(TUMBLE(TABLE truck-positions, DESCRIPTOR(rowtime), INTERVAL '10' SECOND))
GROUP BY truck, window_start, window_end;
"""
FAN_OUT = """\
SET 'parallelism.default' = '2';
CREATE TABLE `truck-positions` (
  truck STRING,
  `time` BIGINT,
  rowtime AS TO_TIMESTAMP_LTZ(`time`, 3),
  WATERMARK FOR rowtime AS rowtime - INTERVAL '1' SECOND
) WITH (
  'connector' = 'kinesis', 'stream' = 'truck-positions', 'format' = 'json',
  'aws.region' = 'us-east-1', 'aws.endpoint' = '%s', 'aws.credentials.provider' = 'BASIC',
  'aws.credentials.basic.accesskeyid' = 'any', 'aws.credentials.basic.secretkey' = 'any',
  'scan.stream.recordpublisher' = 'EFO', 'scan.stream.efo.consumername' = 'flink',
  'scan.stream.initpos' = 'TRIM_HORIZON', 'scan.shard-assigner' = 'uniform'
);
"""
PACKAGES = ("lang", "util", "time", "util.concurrent", "net", "io", "nio", "text")


class Cluster:
    """A job manager, a task manager and a SQL gateway."""

    def __init__(self, flink: Path, directory: Path) -> None:
        rpc, rest, gateway = free_ports(3)
        directory.mkdir()
        self.directory, self.flink, self.gateway = directory, flink, f"http://127.0.0.1:{gateway}"
        settings = {
            "jobmanager.rpc.address": "127.0.0.1",
            "jobmanager.rpc.port": rpc,
            "jobmanager.bind-host": "127.0.0.1",
            "taskmanager.host": "127.0.0.1",
            "taskmanager.bind-host": "127.0.0.1",
            "rest.address": "127.0.0.1",
            "rest.bind-address": "127.0.0.1",
            "rest.port": rest,
            "taskmanager.numberOfTaskSlots": SHARDS,
            "taskmanager.cpu.cores": 1,
            "taskmanager.memory.framework.heap.size": "128m",
            "taskmanager.memory.framework.off-heap.size": "128m",
            "taskmanager.memory.jvm-metaspace.size": "256m",
            "taskmanager.memory.jvm-overhead.min": "192m",
            "taskmanager.memory.jvm-overhead.max": "192m",
            "taskmanager.memory.task.heap.size": "384m",
            "taskmanager.memory.task.off-heap.size": "0m",
            "taskmanager.memory.managed.size": "64m",
            "taskmanager.memory.network.min": "64m",
            "taskmanager.memory.network.max": "64m",
            "execution.target": "remote",
            "execution.checkpointing.interval": "2 s",
            "execution.checkpointing.dir": f"file://{directory}/checkpoints",
            "execution.checkpointing.savepoint-dir": f"file://{directory}/savepoints",
            "restart-strategy.type": "fixed-delay",
            "restart-strategy.fixed-delay.attempts": 1000,
            "restart-strategy.fixed-delay.delay": "1 s",
            "heartbeat.timeout": "20 s",
            "sql-gateway.endpoint.rest.address": "127.0.0.1",
            "sql-gateway.endpoint.rest.bind-address": "127.0.0.1",
            "sql-gateway.endpoint.rest.port": gateway,
        }
        (directory / "config.yaml").write_text("".join(f"{name}: {value}\n" for name, value in settings.items()))
        self.programs: list[Program] = []
        self.run("runtime.entrypoint.StandaloneSessionClusterEntrypoint", "--configDir", str(directory))
        self.workers = self.start_workers()
        self.run("table.gateway.SqlGateway")

    def start_workers(self) -> Program:
        """Starts a task manager."""
        return self.run("runtime.taskexecutor.TaskManagerRunner", "--configDir", str(self.directory))

    def is_ready(self) -> bool:
        """Whether the gateway answers."""
        try:
            with urllib.request.urlopen(f"{self.gateway}/v2/info", timeout=10):
                return True
        except OSError:
            return False

    def run(self, name: str, *arguments: str) -> Program:
        """Starts a process of Flink's."""
        opens = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in PACKAGES]
        command = ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", *opens]
        command += [f"-Dlog.file={self.directory}/log", "-cp", f"{self.flink}/*", f"org.apache.flink.{name}"]
        log = self.directory / f"{len(self.programs)}.log"
        environment = os.environ | {"FLINK_CONF_DIR": str(self.directory)}
        self.programs.append(Program([*command, *arguments], log, env=environment))
        return self.programs[-1]

    def kill_workers(self) -> None:
        """kill -9 for the task manager, whose place another one takes."""
        self.workers.kill()
        self.workers = self.start_workers()


@pytest.fixture
def cluster(flink: Path, tmp_path: Path) -> Iterator[Cluster]:
    """A cluster for one test."""
    cluster = Cluster(flink, tmp_path / "flink")
    yield cluster
    for program in cluster.programs:
        program.kill()
        print(f"-- {program.command[-1]}\n{program.log()[-3000:]}")


def positions(first: int, last: int) -> list[dict]:
    """One each 50 ms: 200 in a window."""
    return [{"truck": f"truck-{n % TRUCKS}", "time": BEGIN_MS + 50 * n} for n in range(first, last)]


def whole(rows: list[dict]) -> Counter:
    """What windows were told to have. One that was told again after a failure has to be the same."""
    told: dict[tuple[str, str], int] = {}
    for row in rows:
        assert told.setdefault((row["truck"], row["window_start"]), row["positions"]) == row["positions"], row
    return Counter(told.values())


@pytest.mark.parametrize("way", ["polling", "fan-out"])
def test_a_job_survives_the_death_of_what_it_runs_on(way, sql, kinesis, node, cluster, tmp_path):
    make(kinesis, "truck-positions", SHARDS)
    put(kinesis, "truck-positions", positions(0, 4_000))
    declared = FAN_OUT % node.endpoint if way == "fan-out" else ""
    (tmp_path / "count.sql").write_text(declared + COUNT)
    eventually(cluster.is_ready, START_S)
    start = ["count.sql", "--create", "--cluster", cluster.gateway]

    def job(*more: str) -> str:
        query = sql(*start, *more)
        query.shows("the query runs as job ")
        return re.findall(r"job (\w{32})", query.log())[0]

    first = job()
    come(kinesis, "truck-counts", 15 * TRUCKS, START_S)
    cluster.kill_workers()
    put(kinesis, "truck-positions", positions(4_000, 8_000))
    come(kinesis, "truck-counts", 35 * TRUCKS, START_S)
    node.kill()
    node.start()
    put(kinesis, "truck-positions", positions(8_000, 12_000))
    come(kinesis, "truck-counts", 55 * TRUCKS, START_S)

    stopped = sql("--cluster", cluster.gateway, "--stop", first)
    stopped.shows("savepoint-")
    put(kinesis, "truck-positions", positions(12_000, 16_000))
    close_windows(kinesis, "truck-positions", {"truck": "-", "time": BEGIN_MS + 10**9})
    job("--savepoint", re.findall(r"file:\S+", stopped.log())[0])
    expected = Counter({200 // TRUCKS: 80 * TRUCKS})
    eventually(lambda: whole(come(kinesis, "truck-counts", 1, START_S)) == expected, START_S)


def test_a_local_csv_file_is_sent_to_the_cluster(sql, cluster, tmp_path):
    (tmp_path / "loads.csv").write_text("city;tons\n" + "Côte d'Or\\東;0,5\n" + "".join(f"city {n};\n" for n in range(40_000)))
    eventually(cluster.is_ready, START_S)
    query = sql("--cluster", cluster.gateway, "-e", "SELECT * FROM 'loads.csv' WHERE tons > 0 OR city = 'city 39999'")
    query.shows('{"city":"Côte d\'Or\\\\東","tons":0.5}')
    query.shows('{"city":"city 39999","tons":null}')
