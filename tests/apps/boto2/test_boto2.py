"""Programs that are written against AWS's older ways: boto 2, as published and unmodified."""

import json
import time
import uuid

import pytest

NAME_LEN = 12


@pytest.fixture
def name():
    """A name that no other test has."""
    return f"old-{uuid.uuid4().hex[:NAME_LEN]}"


@pytest.fixture
def connect(node):
    """Makes a connection of boto 2's."""
    from boto.regioninfo import RegionInfo

    host, port = node.endpoint.removeprefix("http://").split(":")

    def connect(kind):
        connection = kind(
            aws_access_key_id="test",
            aws_secret_access_key="test",
            is_secure=False,
            port=int(port),
            region=RegionInfo(name="us-east-1", endpoint=host),
        )
        # Otherwise it takes a part of the host's name for the region that it signs for.
        connection.auth_region_name = "us-east-1"
        return connection

    return connect


def test_boto_2_queues(connect, name):
    from boto.exception import SQSError
    from boto.sqs.connection import SQSConnection
    from boto.sqs.message import Message

    sqs = connect(SQSConnection)
    queue = sqs.create_queue(name, 120)
    assert sqs.get_queue(name).url == queue.url
    assert sqs.get_queue(f"{name}-none") is None
    assert [found.name for found in sqs.get_all_queues(prefix=name)] == [name]
    message = Message(body="grüße")
    message.message_attributes = {"a": {"data_type": "String", "string_value": "b"}}
    queue.write(message)
    sent = queue.write_batch([("1", "aGk=", 0), ("2", "aGk=", 0, {"n": {"data_type": "Number", "string_value": "1"}})])
    assert [entry["id"] for entry in sent.results] == ["1", "2"]
    assert queue.count() == 3
    got = []
    while len(got) < 3:
        got += queue.get_messages(10, wait_time_seconds=5, attributes="All", message_attributes=["All"])
    assert sorted(message.get_body() for message in got) == ["grüße", "hi", "hi"]
    assert {name for message in got for name in message.message_attributes} == {"a", "n"}
    assert queue.delete_message(got[0])
    assert len(queue.delete_message_batch(got[1:]).results) == 2
    assert queue.set_timeout(30)
    assert queue.get_timeout() == 30
    assert queue.add_permission("others", "123456789012", "SendMessage")
    assert json.loads(queue.get_attributes("Policy")["Policy"])["Statement"][0]["Sid"] == "others"
    assert queue.remove_permission("others")
    assert sqs.delete_queue(queue)
    with pytest.raises(SQSError) as refused:
        queue.get_attributes()
    assert refused.value.error_code == "AWS.SimpleQueueService.NonExistentQueue"


def test_boto_2_topics(connect, name):
    """It asks for JSON, and can read nothing else."""
    from boto.exception import BotoServerError
    from boto.sns.connection import SNSConnection
    from boto.sqs.connection import SQSConnection

    sns, queue = connect(SNSConnection), connect(SQSConnection).create_queue(name)
    topic = sns.create_topic(name)["CreateTopicResponse"]["CreateTopicResult"]["TopicArn"]
    topics = sns.get_all_topics()["ListTopicsResponse"]["ListTopicsResult"]["Topics"]
    assert {"TopicArn": topic} in topics
    # Writes the queue's policy too, and sends all of it back that it reads.
    subscribed = sns.subscribe_sqs_queue(topic, queue)["SubscribeResponse"]["SubscribeResult"]["SubscriptionArn"]
    told = sns.get_all_subscriptions_by_topic(topic)["ListSubscriptionsByTopicResponse"]
    (one,) = told["ListSubscriptionsByTopicResult"]["Subscriptions"]
    assert told["ListSubscriptionsByTopicResult"]["NextToken"] is None
    assert (one["SubscriptionArn"], one["Endpoint"]) == (subscribed, queue.arn)
    sns.set_topic_attributes(topic, "DisplayName", "News")
    told = sns.get_topic_attributes(topic)["GetTopicAttributesResponse"]["GetTopicAttributesResult"]["Attributes"]
    assert told["TopicArn"] == topic
    assert (told["DisplayName"], told["SubscriptionsConfirmed"]) == ("News", "1")
    response = sns.publish(topic, '"quoted" & <b>', subject="greeting")["PublishResponse"]
    published = response["PublishResult"]["MessageId"]
    assert published and response["ResponseMetadata"]["RequestId"]
    (message,) = queue.get_messages(wait_time_seconds=10)
    notification = json.loads(message.get_body())
    assert (notification["MessageId"], notification["Message"]) == (published, '"quoted" & <b>')
    assert "UnsubscribeResponse" in sns.unsubscribe(subscribed)
    assert "DeleteTopicResponse" in sns.delete_topic(topic)
    with pytest.raises(BotoServerError) as refused:
        sns.get_topic_attributes(topic)
    assert (refused.value.status, refused.value.error_code) == (404, "NotFound")
    queue.delete()


def test_boto_2_streams(connect, name):
    from boto.kinesis.exceptions import ResourceInUseException, ResourceNotFoundException
    from boto.kinesis.layer1 import KinesisConnection

    kinesis = connect(KinesisConnection)
    kinesis.create_stream(name, 1)
    while kinesis.describe_stream(name)["StreamDescription"]["StreamStatus"] != "ACTIVE":
        time.sleep(0.05)
    with pytest.raises(ResourceInUseException):
        kinesis.create_stream(name, 1)
    first = kinesis.put_record(name, "grüße", "key")
    kinesis.put_records([{"Data": "hi", "PartitionKey": "key"}], name)
    at = kinesis.get_shard_iterator(name, first["ShardId"], "TRIM_HORIZON")["ShardIterator"]
    records = kinesis.get_records(at)["Records"]
    assert [record["Data"] for record in records] == ["grüße", "hi"]
    assert records[0]["SequenceNumber"] == first["SequenceNumber"]
    kinesis.add_tags_to_stream(name, {"team": "a"})
    assert kinesis.list_tags_for_stream(name)["Tags"] == [{"Key": "team", "Value": "a"}]
    kinesis.delete_stream(name)
    with pytest.raises(ResourceNotFoundException):
        kinesis.describe_stream(f"{name}-none")
