"""Figures that are there by themselves, a minute later."""

import time

from support.aws import arn_of, client, eventually, receive_all
from support.kinesis import kinesis_client, wait_active

# A figure has the minute that it belongs to, and is there within seconds of its end.
THERE_WITHIN_S = 60 + 30


def test_what_clients_do_is_counted_under_awss_names(endpoint, sqs, sns, make_queue, topic):
    queue = make_queue()
    subscribed = sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, queue), ReturnSubscriptionArn=True)
    sns.set_subscription_attributes(
        SubscriptionArn=subscribed["SubscriptionArn"], AttributeName="FilterPolicy", AttributeValue='{"kind": ["order"]}'
    )
    for kind in ("order", "other"):
        sns.publish(TopicArn=topic, Message="four", MessageAttributes={"kind": {"DataType": "String", "StringValue": kind}})
    sqs.send_message(QueueUrl=queue, MessageBody="x" * 10)
    sqs.send_message_batch(QueueUrl=queue, Entries=[{"Id": "1", "MessageBody": "x" * 30}])
    assert len(receive_all(sqs, queue, 3)) == 3

    fifo = make_queue(fifo=True)
    duplicate = {"MessageBody": "x" * 7, "MessageGroupId": "g", "MessageDeduplicationId": "d"}
    sqs.send_message_batch(QueueUrl=fifo, Entries=[{"Id": "1", **duplicate}, {"Id": "2", **duplicate}])
    sqs.send_message(QueueUrl=fifo, **duplicate)

    name = queue.rsplit("/", 1)[1]
    kinesis = kinesis_client(endpoint)
    kinesis.create_stream(StreamName=name, ShardCount=1)
    wait_active(kinesis, name)
    kinesis.put_record(StreamName=name, Data=b"12345", PartitionKey="k")
    iterator = kinesis.get_shard_iterator(StreamName=name, ShardId="shardId-000000000000", ShardIteratorType="TRIM_HORIZON")
    assert len(kinesis.get_records(ShardIterator=iterator["ShardIterator"])["Records"]) == 1

    firehose = client("firehose", endpoint)
    bucket = {"RoleARN": "arn:aws:iam::000000000000:role/any", "BucketARN": "arn:aws:s3:::nowhere"}
    firehose.create_delivery_stream(DeliveryStreamName=name, S3DestinationConfiguration=bucket)
    firehose.put_record_batch(DeliveryStreamName=name, Records=[{"Data": b"abc"}, {"Data": b"de"}])

    expected = {
        ("SQS", "QueueName", name): {"SentMessageSize": (2, 40, 10, 30), "NumberOfMessagesReceived": (None, 3, None, None)},
        ("SQS", "QueueName", fifo.rsplit("/", 1)[1]): {"SentMessageSize": (1, 7, 7, 7)},
        ("SNS", "TopicName", topic.rsplit(":", 1)[1]): {
            "NumberOfMessagesPublished": (2, 2, 1, 1),
            "PublishSize": (2, 8, 4, 4),
            "NumberOfNotificationsDelivered": (1, 1, 1, 1),
            "NumberOfNotificationsFilteredOut": (1, 1, 1, 1),
        },
        ("Kinesis", "StreamName", name): {
            "GetRecords.Records": (1, 1, 1, 1),
            "GetRecords.Bytes": (1, 5, 5, 5),
            "GetRecords.IteratorAgeMilliseconds": (1, 0, 0, 0),
        },
        ("Firehose", "DeliveryStreamName", name): {"IncomingRecords": (1, 2, 2, 2), "IncomingBytes": (1, 5, 5, 5)},
    }
    cloudwatch = client("cloudwatch", endpoint)
    since = time.time() - 600

    def seen(namespace, dimension, value, metric):
        """Samples, sum, least and greatest over all minutes, but for those without anything."""
        points = cloudwatch.get_metric_statistics(
            Namespace=f"AWS/{namespace}",
            MetricName=metric,
            Dimensions=[{"Name": dimension, "Value": value}],
            StartTime=since,
            EndTime=time.time() + 60,
            Period=60,
            Statistics=["SampleCount", "Sum", "Minimum", "Maximum"],
        )["Datapoints"]
        points = [point for point in points if point["Sum"]] or [point for point in points if "Age" in metric]
        if not points:
            return None
        lists = [[point[name] for point in points] for name in ("SampleCount", "Sum", "Minimum", "Maximum")]
        return (sum(lists[0]), sum(lists[1]), min(lists[2]), max(lists[3]))

    for (namespace, dimension, value), metrics in expected.items():
        for metric, wanted in metrics.items():

            def is_there(of=(namespace, dimension, value, metric), wanted=wanted):
                found = seen(*of)
                return found and all(one is None or one == other for one, other in zip(wanted, found, strict=True))

            eventually(is_there, THERE_WITHIN_S, every_s=1)
    firehose.delete_delivery_stream(DeliveryStreamName=name)
    kinesis.delete_stream(StreamName=name)
