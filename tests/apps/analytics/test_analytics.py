"""Applications on streams, by SQL and by JAR: counted once each, while nodes and Flink's job manager die."""

import json
import os
import re
import subprocess
import zipfile
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from support import terraform
from support.aws import client
from support.balancer import Balancer
from support.flink import Flink
from support.nodes import Cluster, Node
from support.programs import eventually
from support.store import BUCKET, KEY, REGION, SECRET, Store

HERE = Path(__file__).parent
MANUAL = (HERE.parents[2] / "docs/services/analytics.md").read_text()
BLOCK = re.compile(r"^```(sh|python|sql|hcl)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
(SQL,) = (block for language, block in BLOCK.findall(MANUAL) if language == "sql")
JARS = Path(os.environ["FLINK_JARS"])
ROLE = "arn:aws:iam::000000000000:role/views"
MINUTE_MS = 60_000
PAGES = 20
# A job is given to Flink, deployed and running within 10 s; two busy cores need more.
STATE_TIMEOUT_S = 180
Views = Counter[tuple[str, int]]
# How a view is written for the application that reads it, and how a count is read.
Form = tuple[Callable[[str, int], str], Callable[[str], tuple[str, int, int]]]


@pytest.fixture(scope="module")
def flink(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Flink]:
    with Flink(JARS, tmp_path_factory.mktemp("flink")) as flink:
        yield flink


class Levada:
    """Three nodes behind a balancer, and an application that counts views there."""

    def __init__(self, cluster: Cluster, endpoint: str) -> None:
        self.cluster, self.endpoint = cluster, endpoint
        retries = {"retries": {"total_max_attempts": 8, "mode": "standard"}}
        self.analytics = client("kinesisanalyticsv2", endpoint, **retries)
        self.kinesis = client("kinesis", endpoint, **retries)
        self.sent: Views = Counter()

    def create(self, kind: str, content: dict[str, Any]) -> None:
        for stream in ("views", "views-per-minute"):
            self.kinesis.create_stream(StreamName=stream, ShardCount=1)
            self.kinesis.get_waiter("stream_exists").wait(StreamName=stream, WaiterConfig={"Delay": 1})
        properties = {"endpoint": self.endpoint, "key": "any", "secret": "any"}
        checkpoints = {"ConfigurationType": "CUSTOM", "CheckpointInterval": 1_000, "MinPauseBetweenCheckpoints": 0}
        self.analytics.create_application(
            ApplicationName="views",
            RuntimeEnvironment="FLINK-1_20",
            ServiceExecutionRole=ROLE,
            ApplicationConfiguration={
                "ApplicationCodeConfiguration": {"CodeContentType": kind, "CodeContent": content},
                "EnvironmentProperties": {"PropertyGroups": [{"PropertyGroupId": "Levada", "PropertyMap": properties}]},
                "FlinkApplicationConfiguration": {"CheckpointConfiguration": checkpoints},
            },
        )

    def detail(self) -> dict[str, Any]:
        detail: dict[str, Any] = self.analytics.describe_application(ApplicationName="views")["ApplicationDetail"]
        return detail

    def start(self) -> str:
        """Answers the operation."""
        operation: str = self.analytics.start_application(ApplicationName="views")["OperationId"]
        return operation

    def succeeds(self, operation: str) -> None:
        """Waits for an operation, and then for the state, as Terraform does."""

        def is_done() -> bool:
            told = self.analytics.describe_application_operation(ApplicationName="views", OperationId=operation)
            details = told["ApplicationOperationInfoDetails"]
            assert details["OperationStatus"] in ("IN_PROGRESS", "SUCCESSFUL"), details
            return bool(details["OperationStatus"] == "SUCCESSFUL")

        eventually(is_done, STATE_TIMEOUT_S)

    def becomes(self, wanted: str, on_the_way: str) -> None:
        """Waits as Terraform does: any other state than the one on the way is a failure."""

        def is_there() -> bool:
            status = self.detail()["ApplicationStatus"]
            operations = self.analytics.list_application_operations(ApplicationName="views")
            assert status in (wanted, on_the_way), (status, operations)
            return bool(status == wanted)

        eventually(is_there, STATE_TIMEOUT_S)

    def keeper(self) -> Node:
        """The node that looks after applications: the one that leads the catalog."""

        def leader() -> Node | None:
            for node in self.cluster.nodes:
                status = node.document("/_levada/status") or {}
                for partition in status.get("partitions", []):
                    if partition["partition"] == 0 and partition.get("leader") == status["node"]:
                        return node
            return None

        return eventually(leader)

    def view(self, form: Form, minute: int, count: int) -> None:
        """Views so many pages in a minute."""
        records = []
        for number in range(count):
            page, at_ms = f"page-{number % PAGES}", minute * MINUTE_MS + number * MINUTE_MS // count
            records.append({"Data": form[0](page, at_ms).encode(), "PartitionKey": page})
            self.sent[page, minute * MINUTE_MS] += 1
        assert self.kinesis.put_records(StreamName="views", Records=records)["FailedRecordCount"] == 0

    def close(self, form: Form, minute: int) -> None:
        """A view in the middle of a minute ends those before it."""
        late = form[0]("late", minute * MINUTE_MS + MINUTE_MS // 2)
        self.kinesis.put_record(StreamName="views", Data=late.encode(), PartitionKey="late")

    def counted(self, form: Form) -> dict[tuple[str, int], set[int]]:
        """What was told of each page and minute: a sink may tell it again after a failure, and must not tell another number."""
        told: dict[tuple[str, int], set[int]] = {}
        (shard,) = self.kinesis.list_shards(StreamName="views-per-minute")["Shards"]
        at = self.kinesis.get_shard_iterator(
            StreamName="views-per-minute", ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON"
        )["ShardIterator"]
        while True:
            answer = self.kinesis.get_records(ShardIterator=at)
            for record in answer["Records"]:
                page, minute_ms, count = form[1](record["Data"].decode())
                told.setdefault((page, minute_ms), set()).add(count)
            if not answer["Records"] and answer["MillisBehindLatest"] == 0:
                return told
            at = answer["NextShardIterator"]

    def counts(self, form: Form, minutes: int) -> None:
        """Returns when every view of the first minutes was counted, once each."""
        expected = {key: {count} for key, count in self.sent.items() if key[1] < minutes * MINUTE_MS}

        def is_told() -> bool:
            told = self.counted(form)
            wrong = {key: counts for key, counts in told.items() if key in expected and counts != expected[key]}
            assert not wrong, wrong
            return expected.keys() <= told.keys()

        eventually(is_told, STATE_TIMEOUT_S)


@pytest.fixture(scope="module")
def store() -> Iterator[Store]:
    with Store() as store:
        yield store


@pytest.fixture
def levada(flink: Flink, store: Store) -> Iterator[Levada]:
    settings = f"""
[flink]
rest = "{flink.rest}"
sql_gateway = "{flink.gateway}"
[s3]
endpoint = "{store.endpoint}"
region = "{REGION}"
access_key = "{KEY}"
secret_key = "{SECRET}"
"""
    with Cluster(3, extra_config=settings) as cluster, Balancer(cluster.nodes) as balancer:
        levada = Levada(cluster, balancer.endpoint)
        yield levada
        print(cluster.logs(20))
        if levada.analytics.list_applications()["ApplicationSummaries"]:
            created_s = int(levada.detail()["CreateTimestamp"].timestamp())
            levada.analytics.delete_application(ApplicationName="views", CreateTimestamp=created_s)
        eventually(lambda: not flink.running(), STATE_TIMEOUT_S)


def read_json(count: str) -> tuple[str, int, int]:
    row = json.loads(count)
    hours, minutes, _ = row["since"].split(" ")[1].split(":")
    return row["page"], (int(hours) * 60 + int(minutes)) * MINUTE_MS, row["times"]


def read_text(count: str) -> tuple[str, int, int]:
    page, minute_ms, views = count.split(",")
    return page, int(minute_ms), int(views)


JSON: Form = (lambda page, at_ms: json.dumps({"page": page, "at_ms": at_ms}), read_json)
TEXT: Form = (lambda page, at_ms: f"{page},{at_ms}", read_text)


def lives(levada: Levada, flink: Flink, form: Form) -> None:
    """It was started just now, and a node dies. It stops with a snapshot while another one does, and goes on from there."""
    killed = levada.keeper()
    killed.kill()
    levada.becomes("RUNNING", "STARTING")
    assert len(list(flink.running())) == 1
    levada.view(form, 0, 400)
    levada.view(form, 1, 200)
    levada.counts(form, 1)
    killed.start()
    levada.cluster.wait_whole()

    operation = levada.analytics.stop_application(ApplicationName="views")["OperationId"]
    killed = levada.keeper()
    killed.kill()
    levada.succeeds(operation)
    levada.becomes("READY", "STOPPING")
    assert not list(flink.running())
    (snapshot,) = levada.analytics.list_application_snapshots(ApplicationName="views")["SnapshotSummaries"]
    assert snapshot["SnapshotStatus"] == "READY"
    killed.start()

    levada.view(form, 1, 200)
    levada.view(form, 2, 400)
    levada.close(form, 3)
    levada.succeeds(levada.start())
    levada.counts(form, 3)


def follow_the_manual(levada: Levada, directory: Path) -> None:
    """Its commands as they stand, at another address. They make an application and start it."""
    (directory / "views.sql").write_text(SQL)
    forms = {"sh": "{}", "python": "python - <<'END'\n{}END", "sql": "", "hcl": ""}
    commands = "\n".join(forms[language].format(block) for language, block in BLOCK.findall(MANUAL))
    commands = commands.replace("http://127.0.0.1:4566", levada.endpoint)
    environment = {**os.environ, "AWS_CONFIG_FILE": os.devnull}
    done = subprocess.run(
        ["bash", "-euc", commands], cwd=directory, env=environment, capture_output=True, text=True, timeout=STATE_TIMEOUT_S
    )
    assert done.returncode == 0, done.stderr
    assert '"StartApplication"' in done.stdout


def test_an_application_by_sql(levada: Levada, flink: Flink, tmp_path: Path) -> None:
    follow_the_manual(levada, tmp_path)
    lives(levada, flink, JSON)


def test_an_application_by_jar(levada: Levada, flink: Flink, store: Store, tmp_path: Path) -> None:
    sources = [HERE / "ViewsApplication.java", HERE.parent / "flink/src/main/java/views/Views.java"]
    subprocess.run(["javac", "--release", "17", "-nowarn", "-cp", f"{JARS}/*", "-d", tmp_path, *sources], check=True)
    jar = tmp_path / "views.jar"
    with zipfile.ZipFile(jar, "w") as packed:
        packed.writestr("META-INF/MANIFEST.MF", "Manifest-Version: 1.0\nMain-Class: views.ViewsApplication\n")
        for compiled in (tmp_path / "views").iterdir():
            packed.write(compiled, f"views/{compiled.name}")
    levada.create("ZIPFILE", {"ZipFileContent": jar.read_bytes()})
    levada.start()
    lives(levada, flink, TEXT)

    # From now on its code lies in a bucket, as Terraform has it; it goes on from where it was.
    store.client().put_object(Bucket=BUCKET, Key="views.jar", Body=jar.read_bytes())
    lies = {"BucketARNUpdate": f"arn:aws:s3:::{BUCKET}", "FileKeyUpdate": "views.jar"}
    code = {"CodeContentUpdate": {"S3ContentLocationUpdate": lies}}
    updated = levada.analytics.update_application(
        ApplicationName="views",
        CurrentApplicationVersionId=1,
        ApplicationConfigurationUpdate={"ApplicationCodeConfigurationUpdate": code},
    )
    assert updated["ApplicationDetail"]["ApplicationStatus"] == "UPDATING"
    levada.succeeds(updated["OperationId"])
    levada.becomes("RUNNING", "UPDATING")
    levada.view(TEXT, 3, 400)
    levada.close(TEXT, 5)
    levada.counts(TEXT, 4)


def test_it_goes_on_when_flink_has_forgotten_it(levada: Levada, flink: Flink) -> None:
    levada.create("PLAINTEXT", {"TextContent": SQL})
    levada.view(JSON, 0, 400)
    levada.view(JSON, 1, 200)
    levada.start()
    levada.becomes("RUNNING", "STARTING")
    levada.counts(JSON, 1)
    (job,) = flink.running()
    # A checkpoint since then, which the row will name.
    done = flink.get(f"/jobs/{job}/checkpoints")["counts"]["completed"]
    eventually(lambda: flink.get(f"/jobs/{job}/checkpoints")["counts"]["completed"] > done + 3)

    flink.kill("job-manager")
    flink.start_job_manager()
    flink.wait_ready()
    levada.view(JSON, 1, 200)
    levada.close(JSON, 9)
    levada.counts(JSON, 2)
    assert levada.detail()["ApplicationStatus"] == "RUNNING"
    assert list(flink.running()) != [job]


def test_a_mistake_is_told_with_its_place(levada: Levada) -> None:
    levada.create("PLAINTEXT", {"TextContent": SQL.replace("window_end;", "window_ende;")})
    operation = levada.start()
    eventually(lambda: levada.detail()["ApplicationStatus"] == "READY", STATE_TIMEOUT_S)
    told = levada.analytics.describe_application_operation(ApplicationName="views", OperationId=operation)
    details = told["ApplicationOperationInfoDetails"]
    assert details["OperationStatus"] == "FAILED"
    why = details["OperationFailureDetails"]["ErrorInfo"]["ErrorString"]
    assert why == "line 25, column 30: Column 'window_ende' not found in any table"
    assert f"`{why}`" in MANUAL


def test_terraform(levada: Levada, flink: Flink, tmp_path: Path) -> None:
    """What the manual shows of it: made, seen unchanged, changed, changed to something that Flink does not take, destroyed."""
    (shown,) = (block for language, block in BLOCK.findall(MANUAL) if language == "hcl")
    (tmp_path / "main.tf").write_text(shown.replace("http://127.0.0.1:4566", levada.endpoint))
    directory = terraform.Terraform(tmp_path)

    def apply(sql: str) -> tuple[int, str]:
        (tmp_path / "views.sql").write_text(sql)
        return directory.run("apply", "-auto-approve")

    directory.does("init")
    code, said = apply(SQL)
    assert code == 0, said
    assert levada.detail()["ApplicationStatus"] == "RUNNING"
    directory.does("plan", "-detailed-exitcode")
    code, said = apply(SQL.replace("COUNT(*)", "COUNT(page)"))
    assert code == 0, said
    assert levada.detail()["ApplicationStatus"] == "RUNNING"
    code, said = apply(SQL.replace("COUNT(*)", "COUNT(pages)"))
    assert code == 1 and "column 34: Column 'pages' not found in any table" in " ".join(said.split()), said
    directory.does("destroy", "-auto-approve")
    assert not list(flink.running())
