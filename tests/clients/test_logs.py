"""CloudWatch Logs. Complete responses and error messages are those recorded from AWS, where a recording exists."""

import base64
import gzip
import json
import os
import random
import re
import subprocess
import sys
from pathlib import Path
from unittest.mock import ANY

import pytest
from support import boto
from support.aws import eventually, refused
from support.firehose import processing, processor
from support.functions import wanted
from support.guarded import ACCOUNT, ROLE, fresh, may, policy, stream
from support.keys import client
from support.logs import LogGroup, forwarded, now_ms, subscription_messages

INVALID, MISSING = "InvalidParameterException", "ResourceNotFoundException"
HOUR_MS, DAY_MS = 3_600_000, 86_400_000


@pytest.fixture
def logs(endpoint):
    return boto.client("logs", endpoint)


@pytest.fixture
def group(logs):
    group = LogGroup(logs)
    yield group
    group.call("delete_log_group")


def test_a_recreated_group_is_empty(logs):
    group = LogGroup(logs, deletionProtectionEnabled=True)
    group.put("old")
    with refused(
        "ResourceAlreadyExistsException", "The specified log group already exists"
    ):
        group.call("create_log_group")
    with refused("ValidationException", "deletion protection"):
        group.call("delete_log_group")
    logs.put_log_group_deletion_protection(
        logGroupIdentifier=group.arn, deletionProtectionEnabled=False
    )
    group.call("delete_log_group")
    assert LogGroup(logs, group.name).messages() == []


def test_descriptions_and_tags(node, logs, group):
    summary = {
        "arn": f"{group.arn}:*",
        "logGroupArn": group.arn,
        "logGroupName": group.name,
    }
    summary |= {
        "creationTime": ANY,
        "logGroupClass": "STANDARD",
        "metricFilterCount": 0,
    }
    assert logs.describe_log_groups(logGroupNamePattern=group.name[3:])[
        "logGroups"
    ] == [summary]
    details = summary | {"deletionProtectionEnabled": False, "storedBytes": 0}
    assert logs.describe_log_groups(logGroupNamePrefix=group.name)["logGroups"] == [
        details
    ]
    assert logs.describe_log_streams(
        logGroupIdentifier=group.arn, logStreamNamePrefix="a"
    )["logStreams"] == [
        {
            "arn": f"{group.arn}:log-stream:a",
            "creationTime": ANY,
            "logStreamName": "a",
            "storedBytes": 0,
        }
    ]
    with refused(
        "ValidationException",
        "LogGroup name and LogGroup ARN are mutually exclusive parameters.",
    ):
        group.call("describe_log_streams", logGroupIdentifier=group.arn)
    names = sorted(group.name + suffix for suffix in ["/x", ".x", "-x", "0"])
    for name in names:
        logs.create_log_group(logGroupName=name)
    pages = logs.get_paginator("describe_log_groups").paginate(
        logGroupNamePrefix=group.name, limit=2
    )
    assert list(pages.search("logGroups[].logGroupName")) == [group.name, *names]

    client(node, "resourcegroupstaggingapi").tag_resources(
        ResourceARNList=[group.arn], Tags={"a": "1", "b": "2"}
    )
    group.call("untag_log_group", tags=["a"])
    assert logs.list_tags_for_resource(resourceArn=group.arn)["tags"] == {"b": "2"}


def test_invalid_batches_and_timestamps(group):
    now = now_ms()
    with refused(MISSING, "The specified log stream does not exist."):
        group.put("x", stream="absent")
    with refused(INVALID, "chronological order"):
        group.put((now, "x"), (now - 1, "y"))
    with refused(INVALID, "24 hours"):
        group.put((now - 2 * DAY_MS, "x"), (now, "y"))
    with refused(INVALID, "Upload too large"):
        group.put("x" * (2**20 - 25))
    response = group.put(
        (now - 15 * DAY_MS, "old"),
        (now - 2 * DAY_MS, "valid"),
        (now + 3 * HOUR_MS, "new"),
    )
    assert response["rejectedLogEventsInfo"] == {
        "tooOldLogEventEndIndex": 1,
        "tooNewLogEventStartIndex": 2,
    }
    assert group.messages() == ["valid"]
    with refused(INVALID, "Valid values"):
        group.call("put_retention_policy", retentionInDays=2)
    group.call("put_retention_policy", retentionInDays=1)
    assert group.put((now - 2 * DAY_MS, "expired"))["rejectedLogEventsInfo"] == {
        "expiredLogEventEndIndex": 1
    }
    assert group.messages() == []


def test_get_log_events_pages_in_both_directions_and_follows(group):
    def get(**query):
        page = group.call("get_log_events", logStreamName="a", **query)
        return (
            "".join(e["message"] for e in page["events"]),
            page["nextBackwardToken"],
            page["nextForwardToken"],
        )

    now = now_ms()
    _, _, start = get()
    group.put(*[(now + n, str(n)) for n in range(5)])
    group.put("other", stream="b")
    assert get(nextToken=start)[0] == "01234"
    assert get(startFromHead=True, limit=2)[0] == "01"
    assert get(startTime=now + 1, endTime=now + 3)[0] == "12"
    assert group.messages(startTime=now + 1, endTime=now + 3, logStreamNames=["a"]) == [
        "1",
        "2",
        "3",
    ]
    newest, backward, forward = get(limit=3)
    older, backward, _ = get(nextToken=backward)
    assert (older, newest) == ("01", "234")
    assert get(nextToken=backward) == ("", backward, ANY)
    assert get(nextToken=forward) == ("", ANY, forward)
    group.put((now + 4, "5"))
    assert get(nextToken=forward)[0] == "5"
    with refused(INVALID, "The specified nextToken is invalid."):
        get(nextToken="invalid")
    with refused(INVALID, "Value '10001' at 'limit' failed to satisfy constraint"):
        get(limit=10_001)


def test_late_events_are_ordered_across_index_segments(logs, group):
    now, hours = now_ms(), [1, -200, 0, -5, -300, -1]
    for hour, name in zip(hours, "ababab", strict=True):
        group.put((now + hour * HOUR_MS, f"{hour} " + "x" * 550_000), stream=name)

    def found(**query):
        return [int(message.split()[0]) for message in group.messages(**query)]

    assert found() == sorted(hours)
    assert found(startTime=now + HOUR_MS) == [1]
    pages = logs.get_paginator("describe_log_streams").paginate(
        logGroupName=group.name, orderBy="LastEventTime", descending=True, limit=1
    )
    assert list(pages.search("logStreams[].lastEventTimestamp")) == [
        now + HOUR_MS,
        now - HOUR_MS,
    ]
    group.call("delete_log_stream", logStreamName="a")
    group.call("create_log_stream", logStreamName="a")
    group.put((now, "7"))
    assert found(startTime=now - 2 * HOUR_MS) == [-1, 7]


def test_filter_patterns(group):
    events = ["ERROR größe", '{"ms": 120}', '10.0.0.1 "GET /" 503']
    group.put(*events)
    for pattern, event in zip(
        ["größe -INFO", "{ $.ms > 100 }", "[ip, request, status = 5*]"],
        events,
        strict=True,
    ):
        assert group.messages(filterPattern=pattern) == [event]
    with refused(INVALID, "at character 8"):
        group.messages(filterPattern="{ $.ms }")


def test_other_accounts_cannot_read_a_group(endpoint, group):
    other = boto.client("logs", endpoint, "444455556666")
    with refused(MISSING):
        other.filter_log_events(logGroupName=group.name)
    with refused("AccessDeniedException"):
        other.filter_log_events(logGroupIdentifier=group.arn)


def test_resource_policies(endpoint):
    logs = boto.client("logs", endpoint, "444455557777")
    document = policy(
        may(
            "logs:PutLogEvents",
            on="log_arn",
            Principal={"Service": "events.amazonaws.com"},
        )
    )
    for name in "01234567899":
        stored = logs.put_resource_policy(policyName=name, policyDocument=document)[
            "resourcePolicy"
        ]
    assert stored == {
        "policyName": "9",
        "policyDocument": document,
        "policyScope": "ACCOUNT",
        "lastUpdatedTime": ANY,
    }
    assert logs.describe_resource_policies()["resourcePolicies"][9:] == [stored]
    with refused("LimitExceededException", "Resource limit exceeded."):
        logs.put_resource_policy(policyName="10", policyDocument=document)
    logs.delete_resource_policy(policyName="9")
    with refused(MISSING, "Policy with name [9] does not exist."):
        logs.delete_resource_policy(policyName="9")


def test_subscription_filter_errors(logs, group, functions):
    names = [fresh(), fresh()]
    first, second = (
        functions.create_function(**wanted(name))["FunctionArn"] for name in names
    )
    with refused(
        "AccessDeniedException",
        "Cross-account lambda invocation passing is not allowed.",
    ):
        group.subscribe(first.replace(ACCOUNT, "444455556666"))
    with refused(INVALID, "Could not execute the lambda function"):
        group.subscribe(first + "-absent")
    with refused(INVALID, "Could not deliver test message"):
        group.subscribe(f"arn:aws:kinesis:us-east-1:{ACCOUNT}:stream/absent")
    with refused(MISSING, "The specified subscription filter does not exist."):
        group.call("delete_subscription_filter", filterName="absent")
    for name in "122":
        group.subscribe(first, "[]", name)
    with refused("LimitExceededException", "Resource limit exceeded."):
        group.subscribe(first, name="3")
    expected = {
        "filterName": "2",
        "filterPattern": "[]",
        "destinationArn": first,
        "logGroupName": group.name,
    }
    expected |= {
        "applyOnTransformedLogs": False,
        "creationTime": ANY,
        "distribution": "ByLogStream",
    }
    assert group.call("describe_subscription_filters", filterNamePrefix="2") == {
        "subscriptionFilters": [expected]
    }

    first_log, second_log = (LogGroup(logs, f"/aws/lambda/{name}") for name in names)
    first_log.subscribe(second)
    for log in (first_log, second_log):
        with refused(INVALID, "endless loop"):
            log.subscribe(first)


def test_a_backlog_goes_to_the_updated_destination(node, group, kinesis):
    old, new = stream(node), stream(node)
    group.put("ERROR before the filter")
    group.subscribe(old, "ERROR")
    group.put("INFO skipped", "ERROR first")
    eventually(lambda: forwarded(kinesis, old))
    control, data = subscription_messages(kinesis, old)
    assert control["messageType"] == "CONTROL_MESSAGE"
    [event] = group.call("filter_log_events", filterPattern="first")["events"]
    assert data == {
        "messageType": "DATA_MESSAGE",
        "owner": ACCOUNT,
        "logGroup": group.name,
        "logStream": "a",
        "subscriptionFilters": ["filter"],
        "logEvents": [
            {
                "id": event["eventId"],
                "timestamp": event["timestamp"],
                "message": "ERROR first",
            }
        ],
    }
    kinesis.delete_stream(StreamARN=old)
    incompressible = (
        "ERROR" + base64.b85encode(random.Random(1).randbytes(830_000)).decode()
    )
    group.put(incompressible)
    group.subscribe(new, "ERROR")
    eventually(lambda: "".join(forwarded(kinesis, new)) == incompressible, 120, 0.5)


def test_firehose_extracts_messages_and_reports_invalid_records(node, group):
    name, s3, firehose = fresh(), client(node, "s3"), client(node, "firehose")
    s3.create_bucket(Bucket=name)
    destination = {
        "RoleARN": ROLE,
        "BucketARN": f"arn:aws:s3:::{name}",
        "Prefix": "ok/",
    }
    destination |= {"ErrorOutputPrefix": "!{firehose:error-output-type}/"}
    destination |= {"BufferingHints": {"IntervalInSeconds": 0, "SizeInMBs": 1}}
    destination |= processing(
        processor("Decompression"),
        processor("CloudWatchLogProcessing", DataMessageExtraction="True"),
    )
    created = firehose.create_delivery_stream(
        DeliveryStreamName=name, ExtendedS3DestinationConfiguration=destination
    )
    group.subscribe(created["DeliveryStreamARN"])
    group.put("one", "two\n")
    firehose.put_record(DeliveryStreamName=name, Record={"Data": b"plain"})

    def stored(prefix):
        objects = s3.list_objects_v2(Bucket=name, Prefix=prefix).get("Contents", [])
        return b"".join(
            s3.get_object(Bucket=name, Key=item["Key"])["Body"].read()
            for item in objects
        )

    assert eventually(lambda: stored("ok/"), 60, 0.3) == b"one\ntwo\n"
    assert (
        base64.b64decode(
            json.loads(eventually(lambda: stored("decompression-failed/")))["rawData"]
        )
        == b"plain"
    )


@pytest.mark.slow
def test_firehose_splits_a_batch_that_expands(node):
    name, s3, firehose = fresh(), client(node, "s3"), client(node, "firehose")
    s3.create_bucket(Bucket=name)
    destination = {
        "RoleARN": ROLE,
        "BucketARN": f"arn:aws:s3:::{name}",
        **processing(processor("Decompression")),
    }
    destination |= {"BufferingHints": {"IntervalInSeconds": 0, "SizeInMBs": 1}}
    firehose.create_delivery_stream(
        DeliveryStreamName=name, ExtendedS3DestinationConfiguration=destination
    )
    firehose.put_record_batch(
        DeliveryStreamName=name, Records=[{"Data": gzip.compress(bytes(8 << 20))}] * 5
    )

    def sizes():
        return sorted(
            item["Size"] for item in s3.list_objects_v2(Bucket=name).get("Contents", [])
        )

    eventually(lambda: sizes() == [8 << 20, 32 << 20], 180, 0.5)


def test_the_documented_commands(endpoint, tmp_path):
    page = (Path(__file__).parents[2] / "docs/services/logs.md").read_text()
    script = "".join(re.findall(r"```sh\n(.*?)```", page, re.DOTALL)).replace(
        "http://127.0.0.1:4566", endpoint
    )
    environment = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
    }
    output = subprocess.check_output(
        ["bash", "-euc", script], env=environment, cwd=tmp_path, text=True
    )
    assert "ERROR payment declined" in output


def test_other_services_cannot_read_the_internal_stream(endpoint, logs, functions):
    name = ":" + LogGroup(logs, fresh()).name
    arn = f"arn:aws:kinesis:us-east-1-logs:{ACCOUNT}:stream/{name}"
    kinesis = boto.client("kinesis", endpoint, region="us-east-1-logs")
    for reference in ({"StreamName": name}, {"StreamARN": arn}):
        with pytest.raises(kinesis.exceptions.ClientError):
            kinesis.list_shards(**reference)
    function = functions.create_function(**wanted(fresh()))["FunctionArn"]
    with refused("InvalidParameterValueException"):
        functions.create_event_source_mapping(
            FunctionName=function, EventSourceArn=arn, StartingPosition="LATEST"
        )
    with refused("ValidationException", "kinesisStreamARN"):
        boto.client("firehose", endpoint).create_delivery_stream(
            DeliveryStreamName=fresh(),
            DeliveryStreamType="KinesisStreamAsSource",
            KinesisStreamSourceConfiguration={"KinesisStreamARN": arn, "RoleARN": ROLE},
            S3DestinationConfiguration={
                "RoleARN": ROLE,
                "BucketARN": "arn:aws:s3:::logs",
            },
        )
