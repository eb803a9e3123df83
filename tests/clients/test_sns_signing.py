"""The cost of signing: shared signatures, unsigned envelopes and the bottleneck check."""

import hashlib
import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from sns_message_validator import SNSMessageValidator
from support.aws import arn_of, eventually, receive_all, sqs_client
from support.buckets import metric
from support.nodes import Cluster
from support.operate import levada
from support.sns import sns_client

SIGNATURES = "sns_signatures_total"
BATCH = [{"Id": str(number), "Message": "the same text"} for number in range(10)]


def fan_out(node, count):
    sns, sqs = sns_client(node.endpoint), sqs_client(node.endpoint)
    topic = sns.create_topic(Name="signed")["TopicArn"]
    queues = [sqs.create_queue(QueueName=f"signed-{number}")["QueueUrl"] for number in range(count)]
    for queue in queues:
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, queue))
    return sqs, queues, lambda: sns.publish_batch(TopicArn=topic, PublishBatchRequestEntries=BATCH)


def test_queues_share_signatures_and_signing_can_be_disabled_for_a_backlog():
    with Cluster(1, partitions=2) as cluster:
        node = cluster.nodes[0]
        sqs, (unsigned, late, *concurrent), publish = fan_out(node, 5)
        publish()
        assert metric(node, SIGNATURES) == 0
        with ThreadPoolExecutor(len(concurrent)) as pool:
            received = list(pool.map(lambda queue: receive_all(sqs, queue, len(BATCH)), concurrent))
        received.append(receive_all(sqs, late, len(BATCH)))
        assert metric(node, SIGNATURES) == len(BATCH)
        validator = SNSMessageValidator(cert_url_regex=r"^http://127\.0\.0\.1:")
        for messages in received:
            for message in messages:
                validator.validate_message(json.loads(message["Body"]))

        node.stop()
        node.environment["LEVADA_SNS_SIGN_FOR_QUEUES"] = "false"
        node.start()
        for message in receive_all(sqs_client(node.endpoint), unsigned, len(BATCH)):
            assert set(json.loads(message["Body"])) == {"Type", "MessageId", "TopicArn", "Message", "Timestamp", "UnsubscribeURL"}
            assert message["MD5OfBody"] == hashlib.md5(message["Body"].encode()).hexdigest()
        assert metric(node, SIGNATURES) == 0


@pytest.mark.slow
def test_doctor_reports_a_member_that_is_busy_signing():
    cluster = Cluster(3, partitions=2)
    busy, other, _ = cluster.nodes
    # With one core, a few clients saturate the node on any machine.
    busy.wrap = ["taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))]
    stop = threading.Event()

    def is_reported():
        return "signing SNS notifications is the bottleneck" in levada("doctor", endpoint=other.endpoint, check=False).stdout

    def consume():
        while not stop.is_set():
            publish()
            sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10, WaitTimeSeconds=1, VisibilityTimeout=600)

    with cluster, ThreadPoolExecutor(4) as pool:
        sqs, (queue,), publish = fan_out(busy, 1)
        assert not is_reported()
        consumers = [pool.submit(consume) for _ in range(4)]
        try:
            eventually(is_reported, 120, every_s=2)
        finally:
            stop.set()
        for consumer in consumers:
            consumer.result()
        eventually(lambda: not is_reported(), 120, every_s=2)
