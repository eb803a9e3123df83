"""Requests that expand when they are decompressed, decoded or applied to stored items take bounded memory."""

import gzip
import json
from contextlib import ExitStack

import pytest
from h2.events import ResponseReceived
from support.dynamodb import dynamodb_client, lease_table
from support.http2 import Http2
from support.limited import limited_node
from support.raw import exchange, open_socket, read_answer, request

KEY = {"k": {"S": "0"}}


@pytest.fixture
def node(request):
    """A correct node grows by up to 40 MiB in most of these tests. One that decodes a whole batch at once grows by over 400."""
    with limited_node(peak_mib=getattr(request, "param", 130)) as node:
        yield node


def encoded(target, body):
    """A compressed request. `target` is a path or an X-Amz-Target."""
    path, headers = (target, {}) if target.startswith("/") else ("/", {"X-Amz-Target": target})
    return request("POST", path, {"Host": "x", "Content-Encoding": "gzip", **headers}, gzip.compress(body.encode()))


def post(node, target, body):
    response = exchange(node.endpoint, encoded(target, body), timeout_s=180)
    assert response is not None, "the connection was dropped"
    return response


@pytest.fixture
def call(node):
    """Calls DynamoDB on a table named `items`."""
    lease_table(dynamodb_client(node.endpoint), "items", "k")
    return lambda action, **members: post(node, f"DynamoDB_20120810.{action}", json.dumps({"TableName": "items", **members}))


def dense(maps):
    """A value with about that many maps. Each counts as 5 bytes of an item, and takes over 600 bytes of memory."""
    value = {"NULL": True}
    for _ in range(20):
        value = {"M": {"a": value}}
    return {"L": [value] * (maps // 20)}


def assert_rejected(response, message):
    assert response.status == 400 and message.encode() in response.body, response


def test_documents_of_a_million_objects_are_rejected(node):
    nested = '{"":' * 50 + "0" + "}" * 50
    document = '{"a":[' + ",".join([nested] * 20_000) + "]}"
    for target in ("TrentService.ListKeys", "KinesisAnalytics_20180523.ListApplications", "/2015-03-31/functions", "/listStreams"):
        assert_rejected(post(node, target, document), "too many objects")
    queue = {"QueueName": "q", "Attributes": {"RedrivePolicy": document}}
    assert_rejected(post(node, "AmazonSQS.CreateQueue", json.dumps(queue)), "RedrivePolicy")
    publish = "Action=Publish&Version=2010-03-31&TopicArn=arn:aws:sns:us-east-1:000000000000:t&MessageStructure=json"
    assert_rejected(post(node, "/", f"{publish}&Message={document}"), "InvalidParameter")


def test_an_item_of_too_many_maps_is_not_decoded(call):
    assert_rejected(call("PutItem", Item=KEY | {"v": dense(500_000)}), "too many objects")


def test_references_to_a_large_value_or_name_are_limited(call):
    values = {":v": {"S": "x" * 400_000}}
    many = " OR ".join([f"a IN ({','.join([':v'] * 100)})"] * 12)
    assert_rejected(call("Scan", FilterExpression=many, ExpressionAttributeValues=values), "too many times")
    assert call("Scan", FilterExpression="a IN (:v, :v, :v, :v)", ExpressionAttributeValues=values).status == 200
    names = {"#n": "x" * 65_535}
    assert_rejected(call("Scan", ProjectionExpression=".".join(["#n"] * 1000), ExpressionAttributeNames=names), "too many times")


@pytest.mark.parametrize(
    ("assignments", "message"),
    [
        (",".join(f"a{n}=v" for n in range(290)), "Item size to update has exceeded"),
        ("a=" + "list_append(v," * 120 + "v" + ")" * 120, "Item size to update has exceeded"),
        (",".join(f"v[{n}]=v" for n in range(290)), "at most 4 times"),
    ],
    ids=["attributes", "list_append", "elements"],
)
@pytest.mark.parametrize("node", [500], indirect=True)  # The allowed copies take 160 MiB.
def test_an_update_cannot_copy_an_attribute_without_limit(call, assignments, message):
    item = KEY | {"v": dense(10_000)}
    assert call("PutItem", Item=item).status == 200
    assert_rejected(call("UpdateItem", Key=KEY, UpdateExpression=f"SET {assignments}"), message)
    assert call("GetItem", Key=KEY).json()["Item"] == item


def test_batches_and_transactions_decode_one_item_at_a_time(call):
    keys = [{"k": {"S": str(n)}} for n in range(60)]
    value = dense(8000)
    for key in keys:
        assert call("PutItem", Item=key | {"v": value}).status == 200
    items = call("BatchGetItem", RequestItems={"items": {"Keys": keys}}).json()["Responses"]["items"]
    assert [item["v"] == value for item in items] == [True] * len(keys)
    assert call("TransactWriteItems", TransactItems=[{"Delete": {"TableName": "items", "Key": key}} for key in keys]).status == 200


def test_a_write_that_expands_beyond_a_replication_message_is_rejected(call):
    assert_rejected(call("PutItem", Item=KEY | {"v": {"L": [{"N": "1e125"}] * 130_000}}), "exceeds 15 MiB")


def test_a_large_filter_ends_a_page_early(call):
    for first in range(0, 100, 25):
        call("BatchWriteItem", RequestItems={"items": [{"PutRequest": {"Item": {"k": {"S": str(first + n)}}}} for n in range(25)]})
    scan = {"FilterExpression": "k <> :v", "ExpressionAttributeValues": {":v": {"S": "x" * 1_000_000}}}
    page = call("Scan", **scan).json()
    assert page["Count"] + call("Scan", **scan, ExclusiveStartKey=page["LastEvaluatedKey"]).json()["Count"] == 100


def test_concurrent_compressed_requests_share_a_budget():
    with limited_node(peak_mib=750) as node, ExitStack() as stack:
        url = post(node, "AmazonSQS.CreateQueue", '{"QueueName": "q"}').json()["QueueUrl"]
        poll = {"QueueUrl": url, "WaitTimeSeconds": 10, "MessageAttributeNames": ["x" * 8_000_000]}
        raw = encoded("AmazonSQS.ReceiveMessage", json.dumps(poll))
        sockets = [stack.enter_context(open_socket(node.endpoint, 300)) for _ in range(120)]
        for sock in sockets:
            sock.sendall(raw)
        responses = [read_answer(sock) for sock in sockets]
        assert {response.status for response in responses if b"Throttl" not in response.body} == {200}


def invalid_queue():
    """A CreateQueue request whose error quotes 8 MB of it."""
    return json.dumps({"QueueName": "q", "Attributes": {"RedrivePolicy": json.dumps({"a": "x" * 8_000_000})}})


def test_large_errors_count_against_the_memory_for_responses():
    """A connection's limit of 32 MiB holds four unread errors."""
    body = gzip.compress(invalid_queue().encode())
    headers = [("x-amz-target", "AmazonSQS.CreateQueue"), ("content-encoding", "gzip")]
    with limited_node(peak_mib=300) as node, Http2(node.endpoint) as client:
        client.h2.increment_flow_control_window(1 << 30)
        streams = []
        for _ in range(5):
            # Reads a little of each error, because the node drops a response that stalls for 30 s.
            for stream in streams:
                client.h2.increment_flow_control_window(1 << 16, stream)
            streams.append(client.begin(headers, length=len(body)))
            client.send(streams[-1], body)
            responses = client.wait_for(ResponseReceived, len(streams), timeout_s=180)
        errors = [dict(response.headers)["x-amzn-query-error"] for response in responses]
        assert ["Throttl" in error for error in errors] == [False] * 4 + [True], errors


@pytest.mark.slow  # Needs an optimized binary to reach the limit before the node closes the first stalled connection.
def test_large_errors_of_all_connections_share_a_limit():
    with limited_node(peak_mib=600) as node, ExitStack() as stack:
        raw = encoded("AmazonSQS.CreateQueue", invalid_queue())
        heads = []
        for _ in range(40):
            sock = stack.enter_context(open_socket(node.endpoint, 300))
            sock.sendall(raw)
            # The rest stays unread.
            heads.append(sock.recv(1000))
        assert any(b"Throttling" in head for head in heads), heads[0]
