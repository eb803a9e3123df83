"""What streams give to a function, and what people see and change of it by the command line."""

import base64
import json
import os
import re
import signal
import subprocess
import sys
from collections import defaultdict
from datetime import datetime
from pathlib import Path

import pytest
from support.aws import arn_of, client, eventually, receive_all
from support.functions import Running, lambda_client
from support.kinesis import wait_active
from support.nodes import Cluster, binary

ROOT = Path(__file__).resolve().parents[2]


def data_of(records):
    return [base64.b64decode(record["kinesis"]["data"]).decode() for record in records]


def test_each_key_keeps_its_order_through_lanes_and_splits(functions, run_function, kinesis, stream):
    app = run_function(concurrency=4)
    arn = wait_active(kinesis, stream)["StreamARN"]
    functions.create_event_source_mapping(
        FunctionName=app.name, EventSourceArn=arn, StartingPosition="TRIM_HORIZON", ParallelizationFactor=4, BatchSize=5
    )

    def put(begin, end):
        for n in range(begin, end, 20):
            records = [{"Data": b"%d" % m, "PartitionKey": str(m % 7)} for m in range(n, n + 20)]
            assert not kinesis.put_records(StreamName=stream, Records=records)["FailedRecordCount"]

    put(0, 100)
    (shard, *_) = kinesis.list_shards(StreamName=stream)["Shards"]
    middle = (int(shard["HashKeyRange"]["StartingHashKey"]) + int(shard["HashKeyRange"]["EndingHashKey"])) // 2
    kinesis.split_shard(StreamName=stream, ShardToSplit=shard["ShardId"], NewStartingHashKey=str(middle))
    wait_active(kinesis, stream)
    put(100, 200)
    seen = defaultdict(list)
    for text in data_of(app.records(200)):
        seen[int(text) % 7].append(int(text))
    assert sum(map(len, seen.values())) == 200
    for key, numbers in seen.items():
        assert numbers == list(range(key, 200, 7))


@pytest.fixture
def levada(endpoint):
    def run(*arguments):
        done = subprocess.run(
            [binary(), "functions", *arguments, "--endpoint", endpoint], capture_output=True, text=True, timeout=60, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run


def test_what_people_see_and_change(levada, functions, run_function, kinesis, stream):
    app = run_function()
    arn = wait_active(kinesis, stream)["StreamARN"]
    app.do({"error": "not today"}, {"answer": None})
    functions.create_event_source_mapping(FunctionName=app.name, EventSourceArn=arn, StartingPosition="TRIM_HORIZON")
    kinesis.put_record(StreamName=stream, Data=b"one", PartitionKey="k")
    app.wait_seen(2)
    row = [app.name, "1", "0", "2", "1", "0"]
    eventually(lambda: row in [line.split()[:6] for line in levada("list").splitlines()])
    assert "said by the function" in levada("logs", app.name)
    assert f"{arn}: 0 waiting, paused" in levada("pause", app.name)
    # What it had begun may still end.
    (mapping,) = functions.list_event_source_mappings(FunctionName=app.name)["EventSourceMappings"]
    eventually(lambda: functions.get_event_source_mapping(UUID=mapping["UUID"])["State"] == "Disabled")
    kinesis.put_record(StreamName=stream, Data=b"two", PartitionKey="k")
    eventually(lambda: f"{arn}: 1 wait" in levada("show", app.name))
    assert len(app.seen()) == 2
    levada("resume", app.name, "--source", arn)
    assert data_of(app.records(3)) == ["one", "one", "two"]
    levada("rewind", app.name)
    assert data_of(app.records(5))[3:] == ["one", "two"]
    shown = json.loads(levada("show", app.name, "--json"))
    assert shown["sources"][0]["result"] == "OK" and shown["invocations"] >= 4


def test_why_a_shard_does_not_go_on(levada, functions, run_function, kinesis, stream):
    app = run_function()
    arn = wait_active(kinesis, stream)["StreamARN"]
    app.do({"error": "no such customer"})
    functions.create_event_source_mapping(FunctionName=app.name, EventSourceArn=arn, StartingPosition="TRIM_HORIZON")
    kinesis.put_record(StreamName=stream, Data=b"one", PartitionKey="k")
    said = eventually(lambda: re.search(r"attempt \d+: (.*); next attempt in", levada("show", app.name)))
    assert said[1] == "ValueError: no such customer"


def test_a_window_has_a_state(levada, functions, run_function, kinesis, stream):
    app = run_function()
    arn = wait_active(kinesis, stream)["StreamARN"]
    # An answer without a state is none.
    app.do({"answer": None}, {"answer": {"state": {"n": 1}}}, {"answer": {"state": {"n": 2}}}, {"answer": None})
    kinesis.put_records(StreamName=stream, Records=[{"Data": b"%d" % n, "PartitionKey": "k"} for n in range(2)])
    made = functions.create_event_source_mapping(
        FunctionName=app.name, EventSourceArn=arn, StartingPosition="TRIM_HORIZON", BatchSize=1, TumblingWindowInSeconds=2
    )
    assert made["TumblingWindowInSeconds"] == 2
    events = [seen["event"] for seen in app.wait_seen(4)]
    assert [data_of(event["Records"]) for event in events] == [["0"], ["0"], ["1"], []]
    assert [event["state"] for event in events] == [{}, {}, {"n": 1}, {"n": 2}]
    assert [event["isFinalInvokeForWindow"] for event in events] == [False, False, False, True]
    start, end = (datetime.fromisoformat(events[0]["window"][name]) for name in ("start", "end"))
    came = events[0]["Records"][0]["kinesis"]["approximateArrivalTimestamp"]
    assert start.timestamp() <= came < end.timestamp() == start.timestamp() + 2
    last = events[-1]
    assert (last["shardId"], last["eventSourceARN"]) == ("shardId-000000000000", arn)
    assert last["window"] == events[0]["window"] and not last["isWindowTerminatedEarly"]
    eventually(lambda: json.loads(levada("show", app.name, "--json"))["sources"][0]["result"] == "OK")


@pytest.mark.skipif("LEVADA_TEST_ENDPOINT" in os.environ, reason="a node of its own is restarted")
def test_attempts_are_counted_on_after_a_restart(tmp_path):
    with Cluster(1) as cluster:
        (node,) = cluster.nodes
        kinesis, sqs = (client(service, node.endpoint) for service in ("kinesis", "sqs"))
        functions = lambda_client(node.endpoint)
        kinesis.create_stream(StreamName="s", ShardCount=1)
        arn = wait_active(kinesis, "s")["StreamARN"]
        letters = sqs.create_queue(QueueName="letters")["QueueUrl"]
        with Running(tmp_path, node.endpoint, "fails") as app:
            app.do({"error": "no"})
            app.wait_registered()
            kinesis.put_record(StreamName="s", Data=b"bad", PartitionKey="k")
            functions.create_event_source_mapping(
                FunctionName="fails",
                EventSourceArn=arn,
                StartingPosition="TRIM_HORIZON",
                MaximumRetryAttempts=5,
                DestinationConfig={"OnFailure": {"Destination": arn_of(sqs, letters)}},
            )
            app.wait_seen(3)
            node.stop()
            node.start()
            [letter] = receive_all(sqs, letters, 1, timeout_s=60)
            context = json.loads(letter["Body"])["requestContext"]
            assert (context["condition"], context["approximateInvokeCount"]) == ("RetryAttemptsExhausted", 6)
            # What was under way when the node stopped may have been done again.
            assert len(app.seen()) in (6, 7)


def test_the_page(endpoint, tmp_path):
    """From the file to the message, by the commands of docs/services/lambda.md as they are written."""
    page = (ROOT / "docs/services/lambda.md").read_text()
    sources = re.findall(r"`(\w+\.py)`[^`]*(?:`[^`\n]+`[^`]*)?```python\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    assert [name for name, _ in sources] == ["hello.py", "hook.py"]
    for name, source in sources:
        (tmp_path / name).write_text(source)
    commands = "".join(re.findall(r"^```sh\n(.*?)^```$", page, re.MULTILINE | re.DOTALL))
    programs = tmp_path / "bin"
    programs.mkdir()
    (programs / "levada").symlink_to(Path(binary()).resolve())
    (programs / "python3").symlink_to(sys.executable)
    path = os.pathsep.join([str(Path(sys.executable).parent), str(programs), os.environ["PATH"]])
    keys = {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", "AWS_DEFAULT_REGION": "us-east-1"}
    with (tmp_path / "said").open("w") as said:
        shell = subprocess.Popen(
            ["bash", "-euc", commands.replace("http://127.0.0.1:4566", endpoint) + "wait"],
            cwd=tmp_path,
            env={"PATH": path, "HOME": str(tmp_path), "AWS_ENDPOINT_URL": endpoint, **keys},
            stdout=said,
            stderr=said,
            start_new_session=True,
        )
    try:
        for words in ("hello, Ann", "hello, Bob", "hello, Eve"):
            eventually(lambda words=words: words in (tmp_path / "said").read_text(), 60)
    finally:
        os.killpg(shell.pid, signal.SIGTERM)
        shell.wait(30)
