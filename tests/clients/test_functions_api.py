"""Functions as a user meets them: made by boto3, run by `levada functions run`, invoked, and given messages and records."""

import base64
import json
import random
import urllib.request
import uuid

import pytest
from support.aws import arn_of, attributes, eventually, receive_all, receive_none, refused
from support.functions import Running, lambda_client, package, wanted
from support.kinesis import wait_active

PARAMETER, MISSING = "InvalidParameterValueException", "ResourceNotFoundException"


@pytest.fixture
def function(make_function):
    """The name of a function that nobody runs."""
    return make_function()["FunctionName"]


def invoke(functions, name, event=None, **more):
    """The answer, and its payload as it was meant."""
    answer = functions.invoke(FunctionName=name, Payload=json.dumps(event), **more)
    payload = answer["Payload"].read()
    return answer, json.loads(payload) if payload else None


def test_a_function_from_its_first_day_to_its_last(functions, other_functions):
    name = f"f-{uuid.uuid4().hex}"
    functions.create_function(**wanted(name, Description="first", Tags={"team": "a"}))
    # What Terraform and others wait for.
    for waiter in ("function_exists", "function_active", "function_active_v2"):
        functions.get_waiter(waiter).wait(FunctionName=name, WaiterConfig={"Delay": 1, "MaxAttempts": 3})
    assert other_functions.get_function(FunctionName=name)["Tags"] == {"team": "a"}
    with refused("ResourceConflictException", f"Function already exist: {name}", 409):
        functions.create_function(**wanted(name))

    functions.update_function_configuration(FunctionName=name, Description="second", Timeout=9)
    functions.update_function_code(FunctionName=name, ZipFile=wanted(name)["Code"]["ZipFile"])
    for waiter in ("function_updated", "function_updated_v2"):
        functions.get_waiter(waiter).wait(FunctionName=name, WaiterConfig={"Delay": 1, "MaxAttempts": 3})
    shown = other_functions.get_function_configuration(FunctionName=name)
    assert (shown["Description"], shown["Timeout"], shown["MemorySize"]) == ("second", 9, 128)

    functions.delete_function(FunctionName=name)
    with pytest.raises(other_functions.exceptions.ResourceNotFoundException):
        other_functions.get_function(FunctionName=name)


def test_code_comes_back_as_it_was(endpoint, functions, function):
    def code():
        found = functions.get_function(FunctionName=function)
        with urllib.request.urlopen(found["Code"]["Location"], timeout=10) as answer:
            return answer.read(), found["Configuration"]["CodeSize"]

    assert code() == (package(), len(package()))
    new = package("# " + "".join(random.Random(1).choices("abcdefgh", k=2_000_000)))
    functions.update_function_code(FunctionName=function, ZipFile=new)
    assert code() == (new, len(new))


def test_pages_of_functions(functions, make_function):
    made = sorted(make_function()["FunctionName"] for _ in range(5))
    pages = list(functions.get_paginator("list_functions").paginate(PaginationConfig={"PageSize": 2}))
    assert all(len(page["Functions"]) <= 2 for page in pages)
    listed = [one["FunctionName"] for page in pages for one in page["Functions"]]
    assert [name for name in listed if name in made] == made and len(set(listed)) == len(listed)


def test_an_account_and_a_region_see_their_own(endpoint, functions, function):
    for other in (lambda_client(endpoint, access_key="222222222222"), lambda_client(endpoint, region="eu-west-1")):
        assert function not in [one["FunctionName"] for one in other.list_functions()["Functions"]]
        with refused(MISSING, "Function not found", 404):
            other.get_function(FunctionName=function)


def test_concurrency(functions, function):
    assert "ReservedConcurrentExecutions" not in functions.get_function_concurrency(FunctionName=function)
    assert "Concurrency" not in functions.get_function(FunctionName=function)
    for number in (5, 0):
        put = functions.put_function_concurrency(FunctionName=function, ReservedConcurrentExecutions=number)
        assert put["ReservedConcurrentExecutions"] == number
        assert functions.get_function_concurrency(FunctionName=function)["ReservedConcurrentExecutions"] == number
        shown = functions.get_function(FunctionName=function)["Concurrency"]
        assert shown == {"ReservedConcurrentExecutions": number}
    functions.delete_function_concurrency(FunctionName=function)
    assert "ReservedConcurrentExecutions" not in functions.get_function_concurrency(FunctionName=function)


@pytest.mark.parametrize("kind", ["function", "mapping"])
def test_tags(functions, make_function, sqs, queue, kind):
    made = make_function()
    arn = made["FunctionArn"]
    if kind == "mapping":
        source = {"FunctionName": made["FunctionName"], "EventSourceArn": arn_of(sqs, queue), "Tags": {"first": "1"}}
        arn = functions.create_event_source_mapping(**source)["EventSourceMappingArn"]
        assert functions.list_tags(Resource=arn)["Tags"] == {"first": "1"}
        functions.untag_resource(Resource=arn, TagKeys=["first"])
    assert functions.list_tags(Resource=arn)["Tags"] == {}
    functions.tag_resource(Resource=arn, Tags={"a": "1", "b": "2"})
    functions.tag_resource(Resource=arn, Tags={"b": "3", "c": ""})
    functions.untag_resource(Resource=arn, TagKeys=["a", "never there"])
    assert functions.list_tags(Resource=arn)["Tags"] == {"b": "3", "c": ""}


def state_of(functions, uuid_):
    return functions.get_event_source_mapping(UUID=uuid_)["State"]


def test_a_mapping_through_its_states(functions, other_functions, function, sqs, queue):
    arn = arn_of(sqs, queue)
    made = functions.create_event_source_mapping(FunctionName=function, EventSourceArn=arn, Enabled=False)
    uuid_ = made["UUID"]
    assert made["State"] == "Disabled" == state_of(other_functions, uuid_)
    for enabled, passing, at_last in ((True, "Enabling", "Enabled"), (False, "Disabling", "Disabled")):
        assert functions.update_event_source_mapping(UUID=uuid_, Enabled=enabled)["State"] == passing
        eventually(lambda state=at_last: state_of(other_functions, uuid_) == state)
    settings = {
        "BatchSize": 7,
        "FilterCriteria": {"Filters": [{"Pattern": '{"body": {"a": [1]}}'}]},
        "ScalingConfig": {"MaximumConcurrency": 3},
        "FunctionResponseTypes": ["ReportBatchItemFailures"],
    }
    changed = functions.update_event_source_mapping(UUID=uuid_, **settings)
    assert {name: changed[name] for name in settings} == settings
    # Empty documents take away what was there.
    functions.update_event_source_mapping(UUID=uuid_, FilterCriteria={}, ScalingConfig={}, FunctionResponseTypes=[])
    shown = functions.get_event_source_mapping(UUID=uuid_)
    assert "FilterCriteria" not in shown and "ScalingConfig" not in shown and shown["FunctionResponseTypes"] == []
    assert functions.delete_event_source_mapping(UUID=uuid_)["State"] == "Deleting"
    with refused(MISSING, "The resource you requested does not exist.", 404):
        other_functions.get_event_source_mapping(UUID=uuid_)


def test_mappings_are_listed_by_function_and_by_source(functions, make_function, sqs, make_queue):
    names = [make_function()["FunctionName"] for _ in range(2)]
    arns = [arn_of(sqs, make_queue()) for _ in range(2)]
    made = {
        (name, arn): functions.create_event_source_mapping(FunctionName=name, EventSourceArn=arn)["UUID"]
        for name in names
        for arn in arns
    }

    def listed(**by):
        pages = functions.get_paginator("list_event_source_mappings").paginate(**by, PaginationConfig={"PageSize": 1})
        return {one["UUID"] for page in pages for one in page["EventSourceMappings"]}

    assert listed(FunctionName=names[0]) == {made[names[0], arn] for arn in arns}
    assert listed(EventSourceArn=arns[1]) == {made[name, arns[1]] for name in names}
    assert listed(FunctionName=names[1], EventSourceArn=arns[1]) == {made[names[1], arns[1]]}


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"FilterCriteria": {"Filters": [{"Pattern": "{"}]}}, "Invalid filter pattern definition."),
        ({"FilterCriteria": {"Filters": [{"Pattern": '{"body": "a"}'}]}}, "Invalid filter pattern definition."),
        (
            {"BatchSize": 11},
            "Maximum batch window in seconds must be greater than 0 if maximum batch size is greater than 10",
        ),
        ({"StartingPosition": "LATEST"}, "StartingPosition is not valid for SQS event sources."),
    ],
)
def test_mappings_that_are_refused(functions, function, sqs, queue, settings, words):
    with refused(PARAMETER, words):
        functions.create_event_source_mapping(FunctionName=function, EventSourceArn=arn_of(sqs, queue), **settings)


def test_a_message_must_not_come_back_while_its_function_runs(functions, make_function, sqs, queue):
    name = make_function(Timeout=31)["FunctionName"]
    with refused(PARAMETER, "Queue visibility timeout: 30 seconds is less than Function timeout: 31 seconds"):
        functions.create_event_source_mapping(FunctionName=name, EventSourceArn=arn_of(sqs, queue))


def test_invoked_by_somebody_who_waits(functions, run_function):
    app = run_function(MemorySize=256, Timeout=20, Environment={"Variables": {"COLOUR": "blue"}})
    event = {"text": "é", "number": 1.5, "list": [None, True]}
    context = base64.b64encode(json.dumps({"custom": {"by": "test"}}).encode()).decode()
    answer, payload = invoke(functions, app.name, event, ClientContext=context)
    assert (answer["StatusCode"], answer["ExecutedVersion"], payload) == (200, "$LATEST", event)
    assert "FunctionError" not in answer and "LogResult" not in answer
    [seen] = app.seen()
    assert seen["event"] == event and seen["client_context"] == {"by": "test"}
    assert seen["environment"]["COLOUR"] == "blue"
    assert 0 < seen["left_ms"] <= 20_000
    context = seen["context"]
    assert context["invoked_function_arn"] == f"arn:aws:lambda:us-east-1:000000000000:function:{app.name}"
    assert (context["function_name"], context["function_version"]) == (app.name, "$LATEST")
    assert (int(context["memory_limit_in_mb"]), context["log_group_name"]) == (256, f"/aws/lambda/{app.name}")


def test_a_function_that_fails_has_answered(functions, run_function):
    app = run_function()
    app.do({"error": "not today"}, {})
    answer, payload = invoke(functions, app.name, {}, LogType="Tail")
    assert (answer["StatusCode"], answer["FunctionError"]) == (200, "Unhandled")
    assert (payload["errorType"], payload["errorMessage"]) == ("ValueError", "not today")
    assert 'raise ValueError(order["error"])' in "".join(payload["stackTrace"])
    log = base64.b64decode(answer["LogResult"]).decode()
    assert "said by the function" in log and "ValueError: not today" in log
    # The next event finds it well.
    answer, payload = invoke(functions, app.name, {"again": 1})
    assert "FunctionError" not in answer and payload == {"again": 1}


def test_a_function_that_takes_too_long_is_ended(functions, run_function):
    app = run_function(Timeout=1)
    app.do({"sleep_s": 30}, {})
    answer, payload = invoke(functions, app.name, {})
    assert (answer["StatusCode"], answer["FunctionError"]) == (200, "Unhandled")
    assert "Task timed out after 1.00 seconds" in payload["errorMessage"]
    assert invoke(functions, app.name, 5)[1] == 5


def test_invoked_by_somebody_who_does_not_wait(functions, run_function):
    app = run_function()
    answer, payload = invoke(functions, app.name, {}, InvocationType="DryRun")
    assert (answer["StatusCode"], payload) == (204, None)
    answer, payload = invoke(functions, app.name, {"n": 1}, InvocationType="Event")
    assert (answer["StatusCode"], payload) == (202, None)
    assert [seen["event"] for seen in app.wait_seen()] == [{"n": 1}]


def test_events_wait_for_somebody_who_runs_the_function(functions, function, endpoint, tmp_path):
    for n in range(3):
        invoke(functions, function, {"n": n}, InvocationType="Event")
    with Running(tmp_path / "app", endpoint, function) as app:
        assert sorted(seen["event"]["n"] for seen in app.wait_seen(3)) == [0, 1, 2]


def test_payloads_that_are_refused(functions, function):
    with refused("InvalidRequestContentException", "Could not parse request body into json"):
        functions.invoke(FunctionName=function, Payload=b"{")
    long = json.dumps("x" * 6 * 1024 * 1024).encode()
    with refused("RequestEntityTooLargeException", f"{len(long)} byte payload is too large", 413):
        functions.invoke(FunctionName=function, Payload=long)


def test_a_function_is_unavailable_after_its_supervisor_has_stopped(functions, function, endpoint, tmp_path):
    with Running(tmp_path, endpoint, function) as app:
        app.wait_registered()
    with refused("TooManyRequestsException", status=429):
        invoke(functions, function, {})


def test_a_function_without_concurrency_is_not_invoked(functions, run_function):
    app = run_function()
    assert invoke(functions, app.name, 1)[1] == 1
    functions.put_function_concurrency(FunctionName=app.name, ReservedConcurrentExecutions=0)
    # Whoever brings it events hears of it a moment later.
    eventually(lambda: not is_invoked(functions, app.name), timeout_s=30)
    with refused("TooManyRequestsException", status=429):
        invoke(functions, app.name, 2)
    functions.delete_function_concurrency(FunctionName=app.name)
    eventually(lambda: is_invoked(functions, app.name), timeout_s=30)


def is_invoked(functions, name):
    """Whether somebody does what the function is to do."""
    try:
        return invoke(functions, name, 3)[1] == 3
    except functions.exceptions.TooManyRequestsException:
        return False


def test_a_function_is_known_when_it_runs(functions, endpoint, tmp_path):
    name = f"f-{uuid.uuid4().hex}"
    with Running(tmp_path / "app", endpoint, name, "--timeout", "7", "--memory", "512") as app:
        eventually(lambda: name in [one["FunctionName"] for one in functions.list_functions()["Functions"]], 30)
        shown = functions.get_function_configuration(FunctionName=name)
        assert (shown["Timeout"], shown["MemorySize"], shown["State"]) == (7, 512, "Active")
        assert invoke(functions, name, {"a": 1})[1] == {"a": 1}
        # Whoever makes it now, as Terraform does, finds it running.
        functions.create_function(**wanted(name, Timeout=8))
        assert invoke(functions, name, {"a": 2})[1] == {"a": 2}
        assert len(app.seen()) == 2
    functions.delete_function(FunctionName=name)


def left(sqs, url):
    """Messages that a queue has, waiting or claimed."""
    numbers = attributes(sqs, url, "ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible")
    return sum(map(int, numbers.values()))


def test_messages_that_are_done_are_gone(functions, run_function, sqs, queue):
    app = run_function(concurrency=2)
    settings = {"BatchSize": 100, "MaximumBatchingWindowInSeconds": 1}
    functions.create_event_source_mapping(FunctionName=app.name, EventSourceArn=arn_of(sqs, queue), **settings)
    for ten in range(5):
        entries = [{"Id": str(n), "MessageBody": f"{ten}{n}"} for n in range(10)]
        sqs.send_message_batch(QueueUrl=queue, Entries=entries)
    records = app.records(50)
    assert sorted(record["body"] for record in records) == [f"{n:02}" for n in range(50)]
    assert len(app.seen()) < 50
    eventually(lambda: left(sqs, queue) == 0)


def test_messages_that_fail_come_back_and_end_as_dead_letters(functions, run_function, sqs, make_queue):
    app = run_function(Timeout=1)
    app.do({"error": "no"})
    dead = make_queue()
    redrive = json.dumps({"deadLetterTargetArn": arn_of(sqs, dead), "maxReceiveCount": 2})
    url = make_queue(VisibilityTimeout="2", RedrivePolicy=redrive)
    functions.create_event_source_mapping(FunctionName=app.name, EventSourceArn=arn_of(sqs, url))
    sent = sqs.send_message(QueueUrl=url, MessageBody="bad")
    [letter] = receive_all(sqs, dead, 1, timeout_s=30)
    assert (letter["MessageId"], letter["Body"]) == (sent["MessageId"], "bad")
    counts = [record["attributes"]["ApproximateReceiveCount"] for record in app.records(2)]
    assert counts == ["1", "2"]


def test_only_messages_that_failed_come_back(functions, run_function, sqs, make_queue):
    app = run_function(Timeout=1)
    url = make_queue(VisibilityTimeout="2")
    made = functions.create_event_source_mapping(
        FunctionName=app.name,
        EventSourceArn=arn_of(sqs, url),
        FunctionResponseTypes=["ReportBatchItemFailures"],
        Enabled=False,
    )
    entries = [{"Id": body, "MessageBody": body} for body in "abc"]
    sent = {one["Id"]: one["MessageId"] for one in sqs.send_message_batch(QueueUrl=url, Entries=entries)["Successful"]}
    app.do({"answer": {"batchItemFailures": [{"itemIdentifier": sent["b"]}]}}, {"answer": None})
    functions.update_event_source_mapping(UUID=made["UUID"], Enabled=True)
    records = app.records(4)
    assert [record["body"] for record in records[3:]] == ["b"]
    eventually(lambda: left(sqs, url) == 0)


def test_messages_that_nobody_wants_to_see_are_dropped(functions, run_function, sqs, queue):
    app = run_function()
    filters = [{"Pattern": json.dumps({"body": {"kind": [{"prefix": "a"}]}})}, {"Pattern": '{"body": ["as text"]}'}]
    functions.create_event_source_mapping(
        FunctionName=app.name, EventSourceArn=arn_of(sqs, queue), FilterCriteria={"Filters": filters}
    )
    bodies = ['{"kind": "b"}', '{"kind": "ab"}', "no JSON", "as text", '{"other": "a"}']
    for body in bodies:
        sqs.send_message(QueueUrl=queue, MessageBody=body)
    assert sorted(record["body"] for record in app.records(2)) == [bodies[3], bodies[1]]
    eventually(lambda: left(sqs, queue) == 0)
    assert len(app.records(2)) == 2


def test_a_group_keeps_its_order(functions, run_function, sqs, fifo):
    app = run_function(concurrency=2)
    functions.create_event_source_mapping(FunctionName=app.name, EventSourceArn=arn_of(sqs, fifo), BatchSize=3)
    for n in range(12):
        sqs.send_message(QueueUrl=fifo, MessageBody=str(n), MessageGroupId=str(n % 2), MessageDeduplicationId=str(n))
    bodies = [int(record["body"]) for record in app.records(12)]
    for group in (0, 1):
        assert [n for n in bodies if n % 2 == group] == list(range(group, 12, 2))


def test_a_mapping_that_is_disabled_keeps_its_place(functions, run_function, kinesis, stream):
    app = run_function()
    arn = wait_active(kinesis, stream)["StreamARN"]
    kinesis.put_record(StreamName=stream, Data=b"before", PartitionKey="k")
    made = functions.create_event_source_mapping(FunctionName=app.name, EventSourceArn=arn, StartingPosition="LATEST")
    kinesis.put_record(StreamName=stream, Data=b"first", PartitionKey="k")
    data = [base64.b64decode(record["kinesis"]["data"]) for record in app.records(1)]
    assert data == [b"first"]
    eventually(lambda: functions.get_event_source_mapping(UUID=made["UUID"])["LastProcessingResult"] == "OK")
    functions.update_event_source_mapping(UUID=made["UUID"], Enabled=False)
    # What it had begun may still end.
    eventually(lambda: state_of(functions, made["UUID"]) == "Disabled")
    kinesis.put_record(StreamName=stream, Data=b"meanwhile", PartitionKey="k")
    # Another event passes it.
    assert invoke(functions, app.name, {"Records": []})[1] == {"Records": []}
    assert len(app.records(1)) == 1
    functions.update_event_source_mapping(UUID=made["UUID"], Enabled=True)
    assert [base64.b64decode(record["kinesis"]["data"]) for record in app.records(2)] == [b"first", b"meanwhile"]


def test_records_go_on_where_one_failed(functions, run_function, kinesis, stream):
    app = run_function()
    arn = wait_active(kinesis, stream)["StreamARN"]
    records = [{"Data": b"%d" % n, "PartitionKey": "k"} for n in range(4)]
    put = kinesis.put_records(StreamName=stream, Records=records)["Records"]
    failed = {"batchItemFailures": [{"itemIdentifier": put[n]["SequenceNumber"]} for n in (3, 2)]}
    app.do({"answer": failed}, {"error": "all of them"}, {"answer": None})
    functions.create_event_source_mapping(
        FunctionName=app.name,
        EventSourceArn=arn,
        StartingPosition="TRIM_HORIZON",
        FunctionResponseTypes=["ReportBatchItemFailures"],
    )
    batches = [
        [int(base64.b64decode(record["kinesis"]["data"])) for record in seen["event"]["Records"]]
        for seen in app.wait_seen(3)
    ]
    assert batches == [[0, 1, 2, 3], [2, 3], [2, 3]]


def test_records_that_nobody_wants_to_see_are_passed_over(functions, run_function, kinesis, stream):
    app = run_function()
    arn = wait_active(kinesis, stream)["StreamARN"]
    pattern = json.dumps({"data": {"n": [{"numeric": [">", 1]}]}, "partitionKey": ["k"]})
    functions.create_event_source_mapping(
        FunctionName=app.name,
        EventSourceArn=arn,
        StartingPosition="TRIM_HORIZON",
        FilterCriteria={"Filters": [{"Pattern": pattern}]},
    )
    for n, key in ((1, "k"), (2, "other"), (3, "k"), (0, "k"), (4, "k")):
        kinesis.put_record(StreamName=stream, Data=json.dumps({"n": n}).encode(), PartitionKey=key)
    data = [json.loads(base64.b64decode(record["kinesis"]["data"]))["n"] for record in app.records(2)]
    assert data == [3, 4]


def test_a_deleted_mapping_gives_nothing_more(functions, run_function, sqs, queue):
    app = run_function()
    made = functions.create_event_source_mapping(FunctionName=app.name, EventSourceArn=arn_of(sqs, queue))
    sqs.send_message(QueueUrl=queue, MessageBody="first")
    app.records(1)
    functions.update_event_source_mapping(UUID=made["UUID"], Enabled=False)
    eventually(lambda: state_of(functions, made["UUID"]) == "Disabled")
    functions.delete_event_source_mapping(UUID=made["UUID"])
    sqs.send_message(QueueUrl=queue, MessageBody="second")
    assert [message["Body"] for message in receive_all(sqs, queue, 1)] == ["second"]
    receive_none(sqs, queue)
    assert len(app.records(1)) == 1
