"""`levada functions run` as a person meets it: what it says of mistakes, and what becomes of its processes."""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from support.aws import arn_of, eventually
from support.functions import Running, lambda_client
from support.nodes import Cluster, binary

pytestmark = pytest.mark.skipif("LEVADA_TEST_ENDPOINT" in os.environ, reason="the command is this build's")

PYTHON = [sys.executable, "-m", "awslambdaric"]
START_TIMEOUT_S = 60


def run(*words, directory=None, timeout_s=START_TIMEOUT_S, **variables):
    """Runs the command to its end."""
    environment = {key: value for key, value in os.environ.items() if not key.startswith(("AWS_", "LEVADA_"))}
    command = [str(binary()), "functions", "run", *map(str, words)]
    return subprocess.run(
        command, cwd=directory, env=environment | variables, capture_output=True, text=True, timeout=timeout_s
    )


@contextmanager
def registered(*arguments, **options):
    """A running function, once the broker knows it."""
    with Running(*arguments, **options) as running:
        running.wait_registered()
        yield running


def invoke(endpoint, name, event=None, **more):
    """The answer, what was wrong with the function, and the end of its log."""
    functions = lambda_client(endpoint, read_timeout=60)
    answer = functions.invoke(FunctionName=name, Payload=json.dumps(event), LogType="Tail", **more)
    return json.loads(answer["Payload"].read()), answer.get("FunctionError"), answer["LogResult"]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["f", "--", "no-such-command"], "no-such-command: command not found"),
        (["f", "--", "/no/such/command"], "/no/such/command: No such file"),
        (["a.b", "--", "true"], 'invalid function name "a.b"'),
        (["x" * 65, "--", "true"], "invalid function name"),
        (["f:a b", "--", "true"], 'invalid function name "f:a b"'),
        (["f", "--on", "orders", "--", "true"], '"orders" is not the ARN of a queue, a stream or a topic'),
        (["f", "--endpoint", "ftp://a", "--", "true"], "ftp://a"),
        (["f", "--concurrency", "0", "--", "true"], "from 1 to 1000"),
        (["f"], "-- <COMMAND>"),
    ],
)
def test_mistakes_are_named_before_anything_runs(words, said):
    done = run(*words, AWS_ENDPOINT_URL="http://127.0.0.1:1")
    assert done.returncode != 0 and said in done.stderr, done.stderr


def test_what_cannot_start_says_why(endpoint, tmp_path):
    (tmp_path / "app.py").write_text("import no_such_module\n\ndef handler(event, context):\n    pass\n")
    done = run("cannot-start", "--", *PYTHON, "app.handler", directory=tmp_path, AWS_ENDPOINT_URL=endpoint)
    assert done.returncode == 1
    assert "Runtime.ImportModuleError" in done.stderr and "no_such_module" in done.stderr, done.stderr
    assert "Traceback" in done.stdout
    done = run("cannot-start", "--", "true", AWS_ENDPOINT_URL_LAMBDA=endpoint)
    assert done.returncode == 1 and "check that the command starts a Lambda runtime client" in done.stderr


def test_a_queue_that_is_not_there_is_named(endpoint):
    queue = "arn:aws:sqs:us-east-1:000000000000:no-such-queue"
    done = run("f", "--endpoint", endpoint, "--on", queue, "--", "true")
    assert done.returncode == 1 and "no-such-queue" in done.stderr, done.stderr


def test_queues_streams_and_topics_come_by_one_command(endpoint, tmp_path, sqs, queue, kinesis, stream, sns, topic):
    arn = kinesis.describe_stream_summary(StreamName=stream)["StreamDescriptionSummary"]["StreamARN"]
    kinesis.put_record(StreamName=stream, Data=b"from a stream", PartitionKey="k")
    sources = [word for source in (arn_of(sqs, queue), arn, topic) for word in ("--on", source)]
    # A second time nothing is connected twice.
    for text in ("first", "second"):
        with registered(tmp_path, endpoint, "three-sources", *sources) as running:
            sqs.send_message(QueueUrl=queue, MessageBody=f"{text} from a queue")
            sns.publish(TopicArn=topic, Message=f"{text} from a topic")
            running.records(3 if text == "first" else 5)
    records = [record for seen in running.seen() for record in seen["event"]["Records"]]
    kinds = sorted(record.get("eventSource") or record["EventSource"] for record in records)
    assert kinds == ["aws:kinesis", "aws:sns", "aws:sns", "aws:sqs", "aws:sqs"]


def test_a_process_ends_at_its_deadline_and_another_goes_on(endpoint, tmp_path):
    with registered(tmp_path, endpoint, "slow", "--timeout", "1") as running:
        running.do({"sleep_s": 60}, {"answer": "well"})
        answer, error, _ = invoke(endpoint, "slow")
        assert error == "Unhandled" and answer["errorType"] == "Sandbox.Timedout"
        assert answer["errorMessage"].endswith("Task timed out after 1.00 seconds")
        assert invoke(endpoint, "slow")[:2] == ("well", None)
        assert "Task timed out after 1.00 seconds" in running.log()


def test_an_answer_that_is_too_long_is_an_error(endpoint, tmp_path):
    with registered(tmp_path, endpoint, "long-winded") as running:
        running.do({"answer": "x" * 7_000_000}, {"answer": "short"})
        answer, error, _ = invoke(endpoint, "long-winded")
        assert (error, answer["errorType"]) == ("Unhandled", "Function.ResponseSizeTooLarge")
        assert invoke(endpoint, "long-winded")[:2] == ("short", None)


def test_what_is_under_way_may_end(endpoint, tmp_path):
    with registered(tmp_path, endpoint, "patient", "--timeout", "30") as running:
        running.do({"sleep_s": 2, "answer": "in the end"})
        functions = lambda_client(endpoint)
        functions.invoke(FunctionName="patient", Payload=b"{}", InvocationType="Event")
        running.wait_seen()
        running.process.send_signal(signal.SIGTERM)
        assert running.process.wait(20) == 0
        assert "shutting down after" in running.log() and "failed to report" not in running.log()


@pytest.mark.skipif(not sys.platform.startswith("linux"), reason="other systems tell no child of its parent's end")
def test_no_process_outlives_one_that_is_killed(endpoint, tmp_path):
    with registered(tmp_path, endpoint, "orphan", "--timeout", "60", concurrency=2) as running:
        running.do({"sleep_s": 1000})
        lambda_client(endpoint).invoke(FunctionName="orphan", Payload=b"{}", InvocationType="Event")
        running.wait_seen()
        children = Path(f"/proc/{running.process.pid}/task/{running.process.pid}/children").read_text().split()
        assert len(children) == 2
        running.process.kill()
        running.process.wait()
        eventually(lambda: not any(is_running(child) for child in children))


def test_a_caller_hears_at_once_that_nobody_runs_his_event_any_more(endpoint, tmp_path):
    with registered(tmp_path, endpoint, "killed", "--timeout", "60") as running, ThreadPoolExecutor() as callers:
        running.do({"sleep_s": 1000})
        called = callers.submit(invoke, endpoint, "killed")
        running.wait_seen()
        running.process.kill()
        answer, error, _ = called.result(timeout=25)  # Before the node would drop a silent worker.
        assert (error, answer["errorType"]) == ("Unhandled", "Runtime.ExitError")


def is_running(process):
    try:
        state = Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()[0]
    except OSError:
        return False
    return state not in "ZX"


def test_a_function_waits_for_its_broker(tmp_path):
    with Cluster(1) as cluster:
        (node,) = cluster.nodes
        node.stop()
        with Running(tmp_path, node.endpoint, "early") as running:
            said = f"cannot reach a node at {node.endpoint}"
            eventually(lambda: said in running.log(), timeout_s=START_TIMEOUT_S)
            node.start()
            running.wait_registered()
            assert invoke(node.endpoint, "early", "hello")[0] == "hello"
            node.stop()
            node.start()
            assert invoke(node.endpoint, "early", "again")[0] == "again"
            assert running.process.poll() is None
