"""What all workers that read a queue share: uncounted releases, memory permits, and the isolation of events that crash a host."""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.aws import arn_of, eventually, receive_all, receive_none
from support.functions import Running
from support.operate import levada
from support.pipes import create_pipe, documents, messages, size

CRASHING_APP = """
import os, time

def handler(event, context):
    if event == "poison":
        time.sleep(0.2)
        os.kill(os.getppid(), 9)
    time.sleep(0.8)
    open(f"done-{event}", "w").close()
"""


def in_flight(queue):
    name = "ApproximateNumberOfMessagesNotVisible"
    return int(queue.call("get_queue_attributes", AttributeNames=[name])["Attributes"][name])


def throttled_function(root):
    function = root.function("return None")
    root.aws("lambda").put_function_concurrency(FunctionName=function, ReservedConcurrentExecutions=0)
    return function


def test_waiting_for_a_target_does_not_count_as_a_receive(root):
    pipes, source = root.aws("pipes"), root.queue(RedrivePolicy=root.queue().redrive_policy())
    name = create_pipe(pipes, source.arn, throttled_function(root))
    source.send()
    eventually(lambda: pipes.describe_pipe(Name=name).get("StateReason") and in_flight(source))
    pipes.delete_pipe(Name=name)
    eventually(lambda: in_flight(source) == 0)
    assert size(source) == 1 and messages(source)[0]["Attributes"]["ApproximateReceiveCount"] == "1"


@pytest.mark.slow
def test_failing_pipes_leave_memory_to_a_healthy_one(root):
    """Each message takes 2 MB as an event, so the failing pipes want more than the account's 256 MiB."""
    pipes, function, dead, body = root.aws("pipes"), throttled_function(root), root.queue(), "x" * 1_000_000
    sources = [root.queue(RedrivePolicy=dead.redrive_policy()) for _ in range(4)]
    with ThreadPoolExecutor(4) as senders:
        list(senders.map(lambda source: source.call("send_message", MessageBody=body), sources * 36))
    names = [create_pipe(pipes, source.arn, function) for source in sources]
    eventually(lambda: all(pipes.describe_pipe(Name=name).get("StateReason") for name in names), 120)
    source, target = root.queue(), root.queue()
    create_pipe(pipes, source.arn, target.arn)
    for _ in range(3):
        sent = source.call("send_message", MessageBody=body)["MessageId"]
        assert documents(target)[0]["messageId"] == sent
    for name in names:
        pipes.delete_pipe(Name=name)
    eventually(lambda: not any(map(in_flight, sources)))
    assert [size(queue) for queue in (*sources, dead)] == [36, 36, 36, 36, 0]


def test_only_the_event_that_crashes_its_host_fails(endpoint, functions, make_function, sqs, queue, tmp_path):
    name = make_function(Timeout=30)["FunctionName"]
    on_failure = {"OnFailure": {"Destination": arn_of(sqs, queue)}}
    functions.put_function_event_invoke_config(FunctionName=name, MaximumRetryAttempts=0, DestinationConfig=on_failure)
    for event in (1, "poison", 2):
        functions.invoke(FunctionName=name, InvocationType="Event", Payload=json.dumps(event))
    host = Running(tmp_path, endpoint, name, concurrency=3)
    (tmp_path / "app.py").write_text(CRASHING_APP)
    with contextlib.ExitStack() as hosts:

        def has_finished():
            if not host.process or host.process.poll() is not None:
                hosts.enter_context(host)
            counts = sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=["ApproximateNumberOfMessages"])
            return counts["Attributes"]["ApproximateNumberOfMessages"] != "0" and len(list(tmp_path.glob("done-*"))) == 2

        eventually(has_finished, 90)
    record = json.loads(receive_all(sqs, queue, 1)[0]["Body"])
    assert (record["requestPayload"], record["requestContext"]["condition"]) == ("poison", "RetriesExhausted")
    receive_none(sqs, queue)
    report = levada("doctor", endpoint=endpoint, check=False).stdout
    assert any(name in line and "host stopped" in line for line in report.splitlines()), report
