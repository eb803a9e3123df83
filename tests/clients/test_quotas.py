"""Quotas per account on one node."""

import itertools
import json
import re
import shlex
import socket
import time
from http.client import parse_headers
from pathlib import Path

import h2.events
import pytest
import urllib3
from botocore.exceptions import ClientError
from support import boto, raw, video
from support.functions import Running, package, wanted
from support.guarded import BUCKET, KEYS, fresh, guarded_cluster, may, policy, table
from support.http2 import Http2
from support.keys import client
from support.kinesis import wait_active
from support.nodes import Cluster
from support.operate import eventually, levada, refused
from support.quotas import Tenant, throttled

BODY = "x" * 100_000
THROUGHPUT = "ProvisionedThroughputExceededException"


@pytest.fixture(scope="module")
def server():
    with guarded_cluster(LEVADA_AUTH="open") as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def tenant(server):
    return Tenant(server)


def new_queue(tenant, name="q", **attributes):
    url = tenant("sqs").create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]
    return url, f"arn:aws:sqs:us-east-1:{tenant.account}:{name}"


def new_stream(tenant):
    kinesis = tenant("kinesis")
    kinesis.create_stream(StreamName="s", ShardCount=1)
    wait_active(kinesis, "s")
    return kinesis


def fill(tenant):
    url, _ = new_queue(tenant, "filler")
    tenant("sqs").send_message(QueueUrl=url, MessageBody=BODY)
    tenant.limit(stored_bytes="1kB")


def exhaust(tenant):
    """Leaves the account with a day's debt of bytes."""
    url, _ = new_queue(tenant, "filler")
    tenant.limit(bytes_per_second=1)
    tenant("sqs").send_message(QueueUrl=url, MessageBody=BODY)


# Each returns a call that stores 100 kB, a call that deletes everything, and the throttling code.


def queue_in_another_region(tenant):
    sqs = tenant("sqs", region="eu-west-1")
    url = sqs.create_queue(QueueName="q")["QueueUrl"]
    entries = [{"Id": "a", "MessageBody": BODY}]
    return lambda: sqs.send_message_batch(QueueUrl=url, Entries=entries), lambda: sqs.purge_queue(QueueUrl=url), "RequestThrottled"


def cross_account_send(tenant):
    url, _ = new_queue(tenant, Policy=policy(may("sqs:*", Principal="*")))
    sender = Tenant(tenant.node)("sqs")
    return lambda: sender.send_message(QueueUrl=url, MessageBody=BODY), lambda: tenant("sqs").delete_queue(QueueUrl=url), "RequestThrottled"


def fan_out(tenant):
    url, arn = new_queue(tenant)
    sns = tenant("sns")
    topic = sns.create_topic(Name="t")["TopicArn"]
    tenant("sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn)
    return lambda: sns.publish(TopicArn=topic, Message=BODY), lambda: tenant("sqs").delete_queue(QueueUrl=url), "Throttling"


def push_backlog(tenant):
    sns = tenant("sns")
    topic = sns.create_topic(Name="t")["TopicArn"]
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        retries = {"DeliveryPolicy": json.dumps({"healthyRetryPolicy": {"numRetries": 5, "minDelayTarget": 600, "maxDelayTarget": 600}})}
        sns.subscribe(TopicArn=topic, Protocol="http", Endpoint=f"http://127.0.0.1:{listener.getsockname()[1]}/", Attributes=retries)
        with listener.accept()[0] as connection, connection.makefile("rb") as request:
            request.readline()
            token = json.loads(request.read(int(parse_headers(request)["Content-Length"])))["Token"]
    sns.confirm_subscription(TopicArn=topic, Token=token)
    return lambda: sns.publish(TopicArn=topic, Message=BODY), lambda: sns.delete_topic(TopicArn=topic), "Throttling"


def archive(tenant):
    sns = tenant("sns")
    topic = sns.create_topic(Name="t.fifo", Attributes={"FifoTopic": "true", "ArchivePolicy": '{"MessageRetentionPeriod":"1"}'})["TopicArn"]
    return (
        lambda: sns.publish(TopicArn=topic, Message=BODY, MessageGroupId="g", MessageDeduplicationId=fresh()),
        lambda: sns.set_topic_attributes(TopicArn=topic, AttributeName="ArchivePolicy", AttributeValue="{}"),
        "Throttling",
    )


def records(tenant):
    kinesis = new_stream(tenant)
    entries = [{"Data": BODY, "PartitionKey": "k"}]
    return lambda: kinesis.put_records(StreamName="s", Records=entries), lambda: kinesis.delete_stream(StreamName="s"), THROUGHPUT


def delivery_stream(tenant):
    firehose, name = tenant("firehose"), {"DeliveryStreamName": "d"}
    firehose.create_delivery_stream(**name, S3DestinationConfiguration=BUCKET | {"RoleARN": f"arn:aws:iam::{tenant.account}:role/app"})
    return lambda: firehose.put_record(**name, Record={"Data": BODY}), lambda: firehose.delete_delivery_stream(**name), "ServiceUnavailableException"


def items(tenant):
    dynamodb = tenant("dynamodb")
    dynamodb.create_table(**table(TableName="items"))
    return (
        lambda: dynamodb.put_item(TableName="items", Item={"id": {"S": fresh()}, "v": {"S": BODY}}),
        lambda: dynamodb.delete_table(TableName="items"),
        THROUGHPUT,
    )


def new_function(tenant):
    functions = tenant("lambda")
    functions.create_function(**wanted("f", Role=f"arn:aws:iam::{tenant.account}:role/app"))
    return functions


def async_invocations(tenant):
    functions = new_function(tenant)
    return (
        lambda: functions.invoke(FunctionName="f", InvocationType="Event", Payload=json.dumps(BODY)),
        lambda: functions.delete_function(FunctionName="f"),
        "TooManyRequestsException",
    )


@pytest.mark.parametrize(
    "kind",
    [queue_in_another_region, cross_account_send, fan_out, push_backlog, archive, records, delivery_stream, items, async_invocations],
)
def test_stored_data_counts_against_its_owner(tenant, kind):
    write, delete, code = kind(tenant)
    for _ in range(4):
        write()
    tenant.limit(stored_bytes="550kB")
    for _ in range(2):
        if kind in (fan_out, push_backlog):
            # The previous message counts twice until the topic has released its copy.
            eventually(lambda: not throttled(write), said=tenant.stored)
        else:
            write()
    eventually(lambda: 600_000 < tenant.stored() < 610_000, said=tenant.stored)
    error = eventually(lambda: throttled(write))["Error"]
    assert error["Code"] == code
    assert f"{tenant.account} has reached its stored_bytes quota" in error["Message"]
    delete()
    # A deleted function's package counts until it is collected, several minutes later.
    remainder_max = 1_000 if kind is async_invocations else 0
    eventually(lambda: tenant.stored() <= remainder_max, said=tenant.stored)


def test_a_full_account_can_drain_its_queue(tenant, server):
    sqs, (url, _) = tenant("sqs"), new_queue(tenant)
    tenant.limit(stored_bytes="1MB")
    sent = sum(not throttled(sqs.send_message, QueueUrl=url, MessageBody=BODY) for _ in range(20))
    assert 10 <= sent <= 12
    labels = f'{{account="{tenant.account}",quota="stored_bytes"}}'
    metrics = server.text("/metrics")
    assert f"levada_quota_limit{labels} 1000000\n" in metrics
    assert f"levada_quota_usage{labels} {tenant.stored()}\n" in metrics
    assert f"levada_quota_throttled_total{labels} {20 - sent}\n" in metrics
    assert f"quotas set {tenant.account} --stored-bytes" in levada("doctor", endpoint=server.endpoint, check=False).stdout
    for _ in range(sent):
        (message,) = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"]
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    eventually(lambda: not throttled(sqs.send_message, QueueUrl=url, MessageBody=BODY))


def test_copies_for_a_subscriber_far_above_its_quota_are_held_back(tenant, server):
    owner, public = Tenant(server), policy(may("sqs:*", Principal="*"))
    sns, sqs = owner("sns"), owner("sqs")
    topic = sns.create_topic(Name="t", Attributes={"Policy": policy(may("sns:Subscribe", Principal="*"))})["TopicArn"]
    full, healthy = (new_queue(account, Policy=public) for account in (tenant, owner))
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=healthy[1])
    tenant("sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=full[1])

    def publish(text, *queues):
        sns.publish(TopicArn=topic, Message=text)
        for url, _ in queues:
            (message,) = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20, VisibilityTimeout=3600)["Messages"]
            assert json.loads(message["Body"])["Message"] == text

    fill(tenant)
    assert throttled(sqs.send_message, QueueUrl=full[0], MessageBody="x")
    for _ in range(5):
        publish(BODY * 2, full, healthy)
    # After a change of the quota, the next write waits for a new measurement.
    tenant.limit(stored_bytes="2kB")
    assert throttled(sqs.send_message, QueueUrl=full[0], MessageBody="x")
    publish("held", healthy)
    assert not sqs.receive_message(QueueUrl=full[0], WaitTimeSeconds=2).get("Messages")
    tenant.limit(stored_bytes="1GB")
    (message,) = sqs.receive_message(QueueUrl=full[0], WaitTimeSeconds=20, VisibilityTimeout=3600)["Messages"]
    assert json.loads(message["Body"])["Message"] == "held"
    publish("accepted", full, healthy)


def test_a_storage_quota_applies_immediately_after_a_restart():
    with Cluster(1) as cluster:
        tenant = Tenant(cluster.nodes[0])
        sqs, (url, _) = tenant("sqs"), new_queue(tenant)
        fill(tenant)
        for stop in (tenant.node.kill, tenant.node.stop):
            stop()
            tenant.node.start()
            assert throttled(sqs.send_message, QueueUrl=url, MessageBody="x")


@pytest.mark.slow
def test_expiry_frees_storage(tenant):
    sqs, (url, _) = tenant("sqs"), new_queue(tenant, MessageRetentionPeriod="60")
    tenant.limit(stored_bytes="500kB")
    eventually(lambda: throttled(sqs.send_message, QueueUrl=url, MessageBody=BODY))
    eventually(lambda: tenant.stored() == 0, timeout_s=180)


def test_uploaded_code_counts(tenant):
    code = {"ApplicationCodeConfiguration": {"CodeContentType": "ZIPFILE", "CodeContent": {"ZipFileContent": package(BODY)}}}
    application = {"RuntimeEnvironment": "FLINK-1_20", "ServiceExecutionRole": f"arn:aws:iam::{tenant.account}:role/app", "ApplicationConfiguration": code}
    analytics, functions = tenant("kinesisanalyticsv2"), new_function(tenant)
    analytics.create_application(ApplicationName="a", **application)
    functions.update_function_code(FunctionName="f", ZipFile=package(BODY))
    tenant.limit(stored_bytes="200kB")
    assert throttled(analytics.create_application, ApplicationName="b", **application)
    assert throttled(functions.update_function_code, FunctionName="f", ZipFile=package())


def test_each_distinct_layer_package_counts_once(tenant):
    publish = tenant("lambda").publish_layer_version
    for suffix in "aab":
        publish(LayerName="l", Content={"ZipFile": package(BODY + suffix)})
    tenant.limit(stored_bytes="150kB")
    eventually(lambda: 200_000 < tenant.stored() < 210_000, said=tenant.stored)
    error = eventually(lambda: throttled(publish, LayerName="l", Content={"ZipFile": package()}))["Error"]
    assert error["Code"] == "TooManyRequestsException"
    assert f"{tenant.account} has reached its stored_bytes quota" in error["Message"]


def test_a_full_account_can_write_checkpoints(tenant):
    fill(tenant)
    dynamodb, key, name = tenant("dynamodb"), {"id": {"S": "shard-0"}}, {"TableName": "leases"}
    dynamodb.create_table(**table(**name))
    assert throttled(dynamodb.put_item, **name, Item=key)
    assert throttled(dynamodb.batch_write_item, RequestItems={"leases": [{"PutRequest": {"Item": key}}]})
    assert throttled(dynamodb.transact_write_items, TransactItems=[{"Put": {**name, "Item": key}}])
    dynamodb.put_item(**name, Item=key, ConditionExpression="attribute_not_exists(id)")
    dynamodb.put_item(**name, Item=key | {"c": {"S": "1"}})
    update = {**name, "Key": key, "UpdateExpression": "SET c = :c"}
    dynamodb.update_item(**update, ExpressionAttributeValues={":c": {"S": "2"}})
    assert throttled(dynamodb.update_item, **update, ExpressionAttributeValues={":c": {"S": BODY}})
    assert dynamodb.delete_item(**name, Key=key, ReturnValues="ALL_OLD")["Attributes"]["c"] == {"S": "2"}


def test_all_tables_share_the_allowance_for_checkpoints(tenant):
    fill(tenant)
    dynamodb = tenant("dynamodb")

    def lease(name, key, size):
        return {"TableName": name, "Key": {"id": {"S": key}}, "UpdateExpression": "SET v = :v", "ExpressionAttributeValues": {":v": {"S": "x" * size}}}

    # Each table receives 380 kB, so the third one exhausts the allowance of 1 MiB.
    for name in ("first", "second", "third"):
        dynamodb.create_table(**table(TableName=name))
        dynamodb.transact_write_items(TransactItems=[{"Update": lease(name, str(number), 3800)} for number in range(100)])
    eventually(lambda: throttled(dynamodb.update_item, **lease("first", fresh(), 1)))
    dynamodb.update_item(**lease("first", "0", 3801))


def test_items_of_a_large_table_cannot_grow_in_a_full_account(tenant):
    dynamodb = tenant("dynamodb")
    dynamodb.create_table(**table(TableName="items"))

    def put(key, value):
        dynamodb.put_item(TableName="items", Item={"id": {"S": key}, "v": {"S": value}})

    put("small", "1")
    for number in range(21):
        put(str(number), BODY * 4)
    tenant.limit(stored_bytes="1MB")
    put("small", "2")
    assert throttled(put, key="small", value="22")


def test_workers_deliver_acknowledged_events_of_a_throttled_account(tenant, server, tmp_path):
    functions, (url, arn) = new_function(tenant), new_queue(tenant)
    functions.put_function_event_invoke_config(FunctionName="f", DestinationConfig={"OnSuccess": {"Destination": arn}})
    functions.invoke(FunctionName="f", InvocationType="Event", Payload='{"order": 7}')
    exhaust(tenant)
    tenant.limit(stored_bytes=1, connections=1)
    with Running(tmp_path, server.endpoint, "f", key=(tenant.account, "any")) as running:
        running.wait_seen()
        tenant.limit(bytes_per_second="unlimited", connections="unlimited")
        (message,) = eventually(lambda: tenant("sqs").receive_message(QueueUrl=url, WaitTimeSeconds=5).get("Messages"))
    assert json.loads(message["Body"])["requestPayload"] == {"order": 7}


def test_video_uploads_are_paced_and_stop_when_the_account_is_full(tenant, server):
    tenant("kinesisvideo").create_stream(StreamName="v", DataRetentionInHours=1)
    tenant.limit(stored_bytes="350kB", bytes_per_second="100kB")
    signed = {"Authorization": tenant.authorization("kinesisvideo")}
    started = time.monotonic()
    camera = video.Camera(server.endpoint, "v", **signed)
    camera.send(video.header())
    for second in range(5):
        camera.send(video.cluster(second * 1000, BODY.encode()))
        ack = camera.until("PERSISTED" if second < 4 else "ERROR")
    camera.close()
    assert ack["ErrorCode"] == "ARCHIVAL_ERROR"
    assert 4 * len(BODY) <= 100_000 * (time.monotonic() - started + 1)
    tenant.limit(bytes_per_second="unlimited")
    rejected = video.Camera(server.endpoint, "v", **signed)
    assert (rejected.next(), rejected.status) == (None, 503)
    rejected.close()
    selector = {"FragmentSelectorType": "SERVER_TIMESTAMP", "TimestampRange": {"StartTimestamp": time.time() - 600, "EndTimestamp": time.time()}}
    session = tenant("kinesis-video-archived-media").get_hls_streaming_session_url(StreamName="v", PlaybackMode="ON_DEMAND", HLSFragmentSelector=selector)
    tenant.limit(bytes_per_second=1)
    assert [urllib3.request("GET", session["HLSStreamingSessionURL"], retries=False).status for _ in range(2)] == [200, 503]


def test_a_subscription_pauses_until_the_quota_is_raised(tenant):
    kinesis = new_stream(tenant)
    arn = f"arn:aws:kinesis:us-east-1:{tenant.account}:stream/s"
    consumer = kinesis.register_stream_consumer(StreamARN=arn, ConsumerName="c")["Consumer"]["ConsumerARN"]
    eventually(lambda: kinesis.describe_stream_consumer(ConsumerARN=consumer)["ConsumerDescription"]["ConsumerStatus"] == "ACTIVE")
    response = kinesis.subscribe_to_shard(ConsumerARN=consumer, ShardId="shardId-000000000000", StartingPosition={"Type": "TRIM_HORIZON"})
    received = (record["Data"] for event in response["EventStream"] for record in event["SubscribeToShardEvent"]["Records"])
    tenant.limit(bytes_per_second=1000)
    kinesis.put_record(StreamName="s", Data=BODY * 9, PartitionKey="k")
    tenant.limit(bytes_per_second=1001)
    assert next(received) == (BODY * 9).encode()
    # The new limit cancelled the debt of the put, so this debt is from the delayed event.
    assert throttled(kinesis.list_streams)
    response["EventStream"].close()


def test_responses_count_but_do_not_block_deletes(tenant):
    sqs, (url, _) = tenant("sqs"), new_queue(tenant)
    sqs.send_message(QueueUrl=url, MessageBody=BODY * 9)
    tenant.limit(bytes_per_second="1kB")
    (message,) = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"]
    assert "bytes_per_second" in throttled(sqs.list_queues)["Error"]["Message"]
    sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    assert not throttled(Tenant(tenant.node)("sqs").list_queues)


@pytest.mark.parametrize("mode", ["legacy", "standard"])
def test_every_service_returns_an_error_that_boto3_retries(tenant, mode, monkeypatch):
    exhaust(tenant)
    monkeypatch.setattr("botocore.endpoint.time.sleep", lambda _: None)
    for service, action, parameters, code in [
        ("cloudtrail", "lookup_events", {}, "ThrottlingException"),
        ("cloudwatch", "list_metrics", {}, "Throttling"),
        ("dynamodb", "list_tables", {}, "ThrottlingException"),
        ("dynamodb", "scan", {"TableName": "items"}, THROUGHPUT),
        ("firehose", "list_delivery_streams", {}, "ThrottlingException"),
        ("firehose", "put_record", {"DeliveryStreamName": "d", "Record": {"Data": "x"}}, "ServiceUnavailableException"),
        ("glue", "get_databases", {}, "ThrottlingException"),
        ("iam", "list_users", {}, "Throttling"),
        ("kinesis", "get_records", {"ShardIterator": "x"}, THROUGHPUT),
        ("kinesis", "list_streams", {}, "LimitExceededException"),
        ("kinesisanalyticsv2", "list_applications", {}, "ThrottlingException"),
        ("kinesisvideo", "list_streams", {}, "ClientLimitExceededException"),
        ("kms", "list_keys", {}, "ThrottlingException"),
        ("lambda", "list_functions", {}, "TooManyRequestsException"),
        ("resourcegroupstaggingapi", "get_resources", {}, "ThrottledException"),
        ("sns", "list_topics", {}, "Throttling"),
        ("sqs", "list_queues", {}, "RequestThrottled"),
        ("sts", "get_caller_identity", {}, "Throttling"),
    ]:
        response = throttled(getattr(tenant(service, retries={"mode": mode, "total_max_attempts": 2}), action), **parameters)
        assert (response["Error"]["Code"], response["ResponseMetadata"]["RetryAttempts"]) == (code, 1), service


def test_other_protocols_and_endpoints_are_throttled(tenant, server):
    url = new_function(tenant).create_function_url_config(FunctionName="f", AuthType="NONE")["FunctionUrl"]
    exhaust(tenant)
    http = urllib3.PoolManager(retries=False)
    assert "quota" in http.request("GET", url).data.decode()
    event = {"Records": [{"eventName": "s3:ObjectCreated:Put", "s3": {"bucket": {"name": "photos"}, "object": {"key": "a"}}}]}
    notified = http.request("POST", f"{server.endpoint}/_s3/arn:aws:sqs:us-east-1:{tenant.account}:filler", json=event)
    assert notified.status == 503 and b"quota" in notified.data
    query = http.request("GET", f"{server.endpoint}/?Action=ListQueues", headers={"Authorization": tenant.authorization("sqs")})
    assert query.status == 403 and b"<Code>RequestThrottled</Code>" in query.data
    headers = {"Authorization": tenant.authorization("kinesis"), "X-Amz-Target": "Kinesis_20131202.ListStreams", "Content-Type": "application/x-amz-cbor-1.1"}
    cbor = http.request("POST", server.endpoint, body=b"\xa0", headers=headers)
    assert "cbor" in cbor.headers["Content-Type"] and b"LimitExceededException" in cbor.data


def test_excess_connections_are_closed(tenant, server):
    tenant.limit(connections=2)
    first, second = tenant("sqs"), tenant("sqs")
    for sqs in (first, second) * 2:
        sqs.list_queues()
    headers = {"authorization": tenant.authorization("sqs"), "x-amz-target": "AmazonSQS.ListQueues", "content-type": "application/x-amz-json-1.0"}
    with raw.open_socket(server.endpoint) as sock:
        sock.sendall(raw.request("POST", "/", headers, b"{}"))
        assert b"connections quota" in raw.read_answer(sock).body
        assert sock.recv(1) == b""
    with Http2(server.endpoint) as connection:
        connection.send(connection.begin(headers.items()), b"{}")
        connection.wait_for(h2.events.StreamEnded)
        eventually(lambda: connection.sock.recv(4096) == b"")
        assert any(b"connections quota" in getattr(event, "data", b"") for event in connection.events)
    assert tenant.status("connections")["usage"] == 2
    tenant.limit(connections=1)
    assert throttled(first.list_queues)
    second.list_queues()
    second.close()
    eventually(lambda: not throttled(first.list_queues))


def test_limits_as_people_type_them(tenant, server):
    for text, size in {"10GB": 10**10, " 10 GiB ": 10 << 30, "1.5gb": 15 * 10**8, "2Mi": 2 << 20, "5MB/s": 5 * 10**6, "Unlimited": None, "15EiB": 15 << 60}.items():
        tenant.limit(bytes_per_second=text)
        assert tenant.status("bytes_per_second")["limit"] == size
    for text, flag in itertools.product(["", "0", "-1", "1,5GB", "ten", "9" * 30], ["--stored-bytes", "--connections"]):
        assert f'limit "{text}"' in refused("quotas", "set", tenant.account, flag, text, endpoint=server.endpoint)
    assert "12 digits" in refused("quotas", "set", "123", "--connections", "1", endpoint=server.endpoint)


def test_quotas_with_enforced_authentication():
    with guarded_cluster() as cluster:
        node, account = cluster.nodes[0], "444455556666"
        operator = {"endpoint": node.endpoint, "environment": KEYS}
        keys = dict(re.findall(r"(\w+)=(\S+)", levada("auth", "root-key", "--account", account, **operator).stdout))
        own, key = {"endpoint": node.endpoint, "environment": keys}, tuple(keys.values())
        levada("quotas", "set", "default", "--bytes-per-second", "1", **operator)
        for access_key in (key[0], account):
            with pytest.raises(ClientError, match=r"SignatureDoesNotMatch|InvalidClientTokenId"):
                client(node, "sqs", (access_key, "wrong")).list_queues(QueueNamePrefix="x" * 80)
        with pytest.raises(ClientError):
            sts = boto.client("sts", node.endpoint)
            sts.meta.events.register("before-send", lambda request, **_: request.headers.update(Authorization=Tenant(node, account).authorization("sts")))
            sts.assume_role_with_web_identity(RoleArn=f"arn:aws:iam::{account}:role/app", RoleSessionName="app", WebIdentityToken="x" * 999)
        for sqs in (client(node, "sqs", key), client(node, "sqs")):
            sqs.create_queue(QueueName="x" * 80)
            assert throttled(sqs.list_queues)
        assert [shown["account"] for shown in json.loads(levada("quotas", "show", "--json", **own).stdout)["accounts"]] == [account]
        for command in ("list", "show 000000000000", "unset default", f"set {account} --bytes-per-second unlimited"):
            assert "not authorized" in refused("quotas", *command.split(), **own)
        client(node, "sts").get_caller_identity()
        levada("quotas", "set", "000000000000", "--bytes-per-second", "unlimited", **operator)
        client(node, "sqs").list_queues()
        assert throttled(client(node, "sqs", key).list_queues)


def test_the_documented_commands():
    page = (Path(__file__).parents[2] / "docs/operations/quotas.md").read_text()
    with Cluster(1) as cluster:
        commands = [shlex.split(line, comments=True) for line in re.findall(r"^levada (.*)", page, re.MULTILINE)]
        outputs = [levada(*command, endpoint=cluster.nodes[0].endpoint).stdout for command in commands]
    assert re.search(r"```text\n(.*?)```", page, re.DOTALL)[1] in outputs
    assert all(("384 MiB" if "metadata" in line else "unlimited") in line for line in outputs[-1].splitlines()[1:])
