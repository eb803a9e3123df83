"""Event source mappings: batch sizes, filters, validation, updates of running mappings, and other accounts' sources."""

import base64
import gzip
import hashlib
import json
import time

import pytest
from support.aws import arn_of, eventually, receive_none, refused
from support.kinesis import wait_active

PARAMETER, VALIDATION = "InvalidParameterValueException", "ValidationException"
EVENT_BYTES_MAX = 6_000_000
WAIT_S = 45


def filters(*patterns):
    return {"Filters": [{"Pattern": json.dumps(pattern)} for pattern in patterns]}


def connect(functions, name, arn, **settings):
    start = {"StartingPosition": "TRIM_HORIZON"} if ":kinesis:" in arn else {}
    return functions.create_event_source_mapping(FunctionName=name, EventSourceArn=arn, **start, **settings)["UUID"]


def contents(records):
    return [record["body"].encode() if "body" in record else base64.b64decode(record["kinesis"]["data"]) for record in records]


def largest_event(app):
    return max(len(json.dumps(seen["event"], separators=(",", ":"))) for seen in app.seen())


def redrive(sqs, url):
    return json.dumps({"deadLetterTargetArn": arn_of(sqs, url), "maxReceiveCount": 1})


@pytest.fixture
def stream_arn(kinesis, stream):
    return wait_active(kinesis, stream)["StreamARN"]


@pytest.fixture(params=["queue", "stream"])
def source(request, sqs, queue, kinesis, stream_arn):
    """The ARN of a source, and a function that sends text to it."""
    if request.param == "queue":
        return arn_of(sqs, queue), lambda text: sqs.send_message(QueueUrl=queue, MessageBody=text)
    return stream_arn, lambda text: kinesis.put_record(StreamARN=stream_arn, Data=text, PartitionKey="k")


def test_a_moved_mapping_feeds_the_new_function(functions, run_function, source):
    (arn, send), old, new = source, run_function(), run_function()
    mapping = connect(functions, old.name, arn)
    send("before")
    old.records(1)
    functions.update_event_source_mapping(UUID=mapping, FunctionName=new.name)
    send("after")
    eventually(lambda: b"after" in contents(new.records(1)), WAIT_S)
    assert contents(old.records(1)) == [b"before"]


def test_a_shorter_window_applies_to_the_batch_being_gathered(functions, run_function, source):
    (arn, send), app = source, run_function()
    functions.invoke(FunctionName=app.name, InvocationType="Event", Payload=b'{"Records": []}')
    app.wait_seen()
    mapping = connect(functions, app.name, arn, MaximumBatchingWindowInSeconds=300)
    send("one")
    time.sleep(1)
    functions.update_event_source_mapping(UUID=mapping, MaximumBatchingWindowInSeconds=0)
    assert contents(app.records(1, WAIT_S)) == [b"one"]


def test_a_new_filter_and_batch_size_apply_to_a_failing_batch(functions, run_function, kinesis, stream_arn):
    app = run_function()
    app.do({"error": "no"})
    kinesis.put_records(StreamARN=stream_arn, Records=[{"Data": key, "PartitionKey": key} for key in "abc"])
    mapping = connect(functions, app.name, stream_arn)
    app.wait_seen()
    functions.update_event_source_mapping(UUID=mapping, BatchSize=1, FilterCriteria=filters({"partitionKey": ["b", "c"]}))
    eventually(lambda: contents(app.seen()[-1]["event"]["Records"]) == [b"b"], WAIT_S)


@pytest.mark.parametrize("fifo", [False, True])
def test_a_queue_batch_ends_at_6_mb_of_event(functions, run_function, sqs, make_queue, fifo):
    app, letters = run_function(MemorySize=512, Timeout=30), make_queue(fifo=fifo)
    app.do({"answer": None})
    queue = make_queue(fifo=fifo, RedrivePolicy=redrive(sqs, letters))
    for n in range(10):
        group = {"MessageGroupId": "g", "MessageDeduplicationId": str(n)} if fifo else {}
        # Escaping doubles the size of these bodies.
        sqs.send_message(QueueUrl=queue, MessageBody=str(n) + '"' * 400_000, **group)
    connect(functions, app.name, arn_of(sqs, queue), **({} if fifo else {"BatchSize": 100, "MaximumBatchingWindowInSeconds": 1}))
    order = [int(record["body"][0]) for record in app.records(10)]
    assert (order if fifo else sorted(order)) == list(range(10))
    assert largest_event(app) <= EVENT_BYTES_MAX
    receive_none(sqs, letters)


def test_a_stream_batch_ends_at_6_mb_of_event(functions, run_function, kinesis, stream_arn):
    app = run_function(MemorySize=512, Timeout=30)
    app.do({"answer": None})
    for _ in range(14):
        kinesis.put_records(StreamARN=stream_arn, Records=[{"Data": b"x" * 300, "PartitionKey": '"' * 50}] * 500)
    connect(functions, app.name, stream_arn, BatchSize=10_000)
    assert len(app.records(7_000)) == 7_000
    assert largest_event(app) <= EVENT_BYTES_MAX


def aggregate(key_field, count):
    message = key_field + b"\x1a\x05\x08\x00\x1a\x01x" * count
    return b"\xf3\x89\x9a\xc2" + message + hashlib.md5(message).digest()


@pytest.mark.parametrize("is_consumer", [False, True])
def test_an_aggregate_with_a_huge_key_is_delivered_whole(functions, run_function, kinesis, stream_arn, is_consumer):
    app, arn = run_function(), stream_arn
    if is_consumer:
        arn = kinesis.register_stream_consumer(StreamARN=arn, ConsumerName="c")["Consumer"]["ConsumerARN"]
    huge, valid, empty = aggregate(b"\x0a\x80\x80\x08" + b"k" * 2**17, 40_000), aggregate(b"\x0a\x01k", 250), aggregate(b"", 0)
    kinesis.put_records(StreamARN=stream_arn, Records=[{"Data": data, "PartitionKey": "k"} for data in (huge, valid, empty)])
    connect(functions, app.name, arn)
    expected = [huge, *([b"x"] * 250 if is_consumer else [valid]), empty]
    assert contents(app.records(len(expected))) == expected


def test_an_aggregate_with_a_wrong_digest_is_delivered_whole(functions, run_function, kinesis, stream_arn):
    app, data = run_function(), aggregate(b"\x0a\x01k", 1)[:-16] + bytes(16)
    arn = kinesis.register_stream_consumer(StreamARN=stream_arn, ConsumerName="c")["Consumer"]["ConsumerARN"]
    kinesis.put_record(StreamARN=stream_arn, Data=data, PartitionKey="k")
    connect(functions, app.name, arn)
    assert contents(app.records(1)) == [data]


def test_a_queue_filter_matches_message_attributes(functions, run_function, sqs, queue):
    app = run_function()
    for kind in ("other", "order"):
        sqs.send_message(QueueUrl=queue, MessageBody=kind, MessageAttributes={"kind": {"DataType": "String", "StringValue": kind}})
    connect(functions, app.name, arn_of(sqs, queue), FilterCriteria=filters({"messageAttributes": {"kind": {"stringValue": ["order"]}}}))
    assert contents(app.records(1)) == [b"order"]


def test_a_stream_filter_keeps_binary_and_deeply_nested_records(functions, run_function, kinesis, stream_arn):
    app, binary, deep = run_function(), gzip.compress(b"x"), b'{"a":1,"b":' + b"[" * 200 + b"]" * 200 + b"}"
    for data, key in [(binary, "other"), (binary, "k"), (deep, "other"), (b"text", "k")]:
        kinesis.put_record(StreamARN=stream_arn, Data=data, PartitionKey=key)
    connect(functions, app.name, stream_arn, FilterCriteria=filters({"partitionKey": ["k"]}, {"data": {"a": [1]}}))
    assert contents(app.records(1)) == [binary, deep, b"text"]


@pytest.mark.parametrize(
    ("settings", "code"),
    [
        ({"FunctionResponseTypes": ["ReportBatchItemFailure"]}, VALIDATION),
        ({"MetricsConfig": {"Metrics": ["Events"]}}, VALIDATION),
        ({"FilterCriteria": filters(*[{"body": ["a"]}] * 11)}, PARAMETER),
        ({"FilterCriteria": {"Filters": [{}]}}, PARAMETER),
        ({"SourceAccessConfigurations": [{"Type": "BASIC_AUTH"}]}, PARAMETER),
    ],
)
def test_invalid_members_are_refused(functions, make_function, sqs, queue, settings, code):
    name, arn = make_function()["FunctionName"], arn_of(sqs, queue)
    with refused(code):
        connect(functions, name, arn, **settings)
    mapping = connect(functions, name, arn)
    with refused(code):
        functions.update_event_source_mapping(UUID=mapping, **settings)


def test_a_move_is_validated_like_a_new_mapping(functions, make_function, sqs, queue):
    first, second, slow = (make_function(Timeout=seconds)["FunctionName"] for seconds in (3, 3, 60))
    mapping, _ = (connect(functions, name, arn_of(sqs, queue)) for name in (first, second))
    for name, code in [(f"{first}:none", PARAMETER), (slow, PARAMETER), (second, "ResourceConflictException")]:
        with refused(code, status=None):
            functions.update_event_source_mapping(UUID=mapping, FunctionName=name)
