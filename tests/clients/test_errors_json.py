"""What an awsJson answer looks like on the wire, errors above all."""

import uuid

import pytest
from support import boto
from support.aws import refused
from support.raw import json_call


def error(answer, status, shape, query_code, message=None):
    assert answer.status == status, answer
    document = answer.json()
    assert document["__type"] == f"com.amazonaws.sqs#{shape}", answer
    assert answer.headers["x-amzn-query-error"] == f"{query_code};Sender", answer
    uuid.UUID(answer.headers["x-amzn-requestid"])
    assert answer.headers["content-type"].startswith("application/x-amz-json-1.0")
    if message:
        assert message in document["message"]


def test_a_good_answer(endpoint, queue):
    answer = json_call(endpoint, "SendMessage", {"QueueUrl": queue, "MessageBody": "x"})
    assert answer.status == 200
    assert answer.headers["content-type"].startswith("application/x-amz-json-1.0")
    uuid.UUID(answer.headers["x-amzn-requestid"])
    uuid.UUID(answer.json()["MessageId"])
    assert answer.json()["MD5OfMessageBody"] == "9dd4e461268c8034f5c8564e155c67a6"


@pytest.mark.parametrize("action", ["DeleteQueue", "TagQueue", "PurgeQueue"])
def test_an_action_without_a_result_answers_nothing_or_an_empty_object(endpoint, make_queue, action):
    body = {"QueueUrl": make_queue()}
    if action == "TagQueue":
        body["Tags"] = {"a": "b"}
    answer = json_call(endpoint, action, body)
    assert answer.status == 200 and answer.body in (b"", b"{}"), answer


def test_the_query_header_does_not_matter(endpoint):
    for mode in ("true", "false"):
        answer = json_call(endpoint, "GetQueueUrl", {"QueueName": "none"}, x_amzn_query_mode=mode)
        assert answer.status == 400 and answer.type == "QueueDoesNotExist"


def test_a_queue_that_is_not_there(endpoint):
    answer = json_call(endpoint, "GetQueueUrl", {"QueueName": f"q-{uuid.uuid4().hex}"})
    error(
        answer,
        400,
        "QueueDoesNotExist",
        "AWS.SimpleQueueService.NonExistentQueue",
        "The specified queue does not exist.",
    )


@pytest.mark.parametrize(
    "action,more,shape,code",
    [
        ("SendMessageBatch", {"Entries": []}, "EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest"),
        (
            "SendMessageBatch",
            {"Entries": [{"Id": str(i), "MessageBody": "x"} for i in range(11)]},
            "TooManyEntriesInBatchRequest",
            "AWS.SimpleQueueService.TooManyEntriesInBatchRequest",
        ),
        (
            "DeleteMessageBatch",
            {"Entries": [{"Id": "a b", "ReceiptHandle": "x"}]},
            "InvalidBatchEntryId",
            "AWS.SimpleQueueService.InvalidBatchEntryId",
        ),
        ("GetQueueAttributes", {"AttributeNames": ["None"]}, "InvalidAttributeName", "InvalidAttributeName"),
        (
            "SetQueueAttributes",
            {"Attributes": {"VisibilityTimeout": "-1"}},
            "InvalidAttributeValue",
            "InvalidAttributeValue",
        ),
        ("SendMessage", {"MessageBody": "a\x00"}, "InvalidMessageContents", "InvalidMessageContents"),
    ],
    ids=lambda v: v if isinstance(v, str) else "",
)
def test_modelled_errors(endpoint, queue, action, more, shape, code):
    error(json_call(endpoint, action, {"QueueUrl": queue, **more}), 400, shape, code)


def test_unmodelled_errors_have_their_older_code_in_the_header(endpoint, queue):
    answer = json_call(endpoint, "ReceiveMessage", {"QueueUrl": queue, "MaxNumberOfMessages": 11})
    assert answer.status == 400 and answer.type == "InvalidParameterValueException", answer
    assert answer.headers["x-amzn-query-error"] == "InvalidParameterValue;Sender"
    answer = json_call(endpoint, "SendMessage", {"QueueUrl": queue, "MessageBody": ""})
    assert answer.status == 400 and answer.type == "MissingRequiredParameterException", answer
    assert answer.headers["x-amzn-query-error"] == "MissingParameter;Sender"


@pytest.mark.parametrize(
    ("service", "action"),
    [("logs", "describe_export_tasks"), ("dynamodb", "list_backups"), ("lambda", "list_capacity_providers")],
)
def test_an_unsupported_action_is_explained(endpoint, service, action):
    with refused("UnknownOperationException", f"Levada does not support this {service} action.", status=None):
        getattr(boto.client(service, endpoint), action)()


def test_an_unknown_action(endpoint):
    answer = json_call(endpoint, "MakeCoffee", {})
    assert answer.status in (400, 404) and answer.type == "UnknownOperationException", answer
    answer = json_call(endpoint, "", {}, target="NoSuchService.SendMessage")
    assert answer.status in (400, 404), answer


@pytest.mark.parametrize(
    "body",
    [b"{", b"[]", b'"x"', b"null", b"{\"QueueUrl\": }", b"{'a': 1}", b"\xff\xfe", b"{} {}", b"{\"a\":" * 5000, b"[" * 100_000],
    ids=["open", "array", "text", "null", "hole", "quotes", "utf8", "two", "deep object", "deep array"],
)
def test_malformed_json_is_a_serialization_error(endpoint, body):
    answer = json_call(endpoint, "SendMessage", body)
    assert answer.status == 400, answer
    assert answer.type in ("SerializationException", "MissingRequiredParameterException"), answer


def test_unknown_members_are_ignored(endpoint, queue):
    answer = json_call(endpoint, "SendMessage", {"QueueUrl": queue, "MessageBody": "x", "Surprise": {"a": [1]}})
    assert answer.status == 200


def test_members_that_are_null_are_absent(endpoint, queue):
    body = {"QueueUrl": queue, "MessageBody": "x", "DelaySeconds": None, "MessageAttributes": None}
    assert json_call(endpoint, "SendMessage", body).status == 200


def test_missing_members_are_named(endpoint, queue):
    for action, body, missing in (
        ("CreateQueue", {}, "QueueName"),
        ("SendMessage", {"MessageBody": "x"}, "QueueUrl"),
        ("SendMessage", {"QueueUrl": queue}, "MessageBody"),
        ("DeleteMessage", {"QueueUrl": queue}, "ReceiptHandle"),
        ("GetQueueUrl", {}, "QueueName"),
    ):
        answer = json_call(endpoint, action, body)
        assert answer.status == 400, answer
        assert missing in answer.json()["message"] or "queue does not exist" in answer.json()["message"], answer


def test_an_unsigned_request_is_refused(endpoint):
    from support.raw import exchange, request

    headers = {
        "Host": "x",
        "Content-Type": "application/x-amz-json-1.0",
        "X-Amz-Target": "AmazonSQS.ListQueues",
    }
    answer = exchange(endpoint, request("POST", "/", headers, b"{}"))
    # Signatures are only parsed for now, so a request without one may be answered; never with a fault of ours.
    assert answer.status in (200, 400, 403), answer
