"""A large Publish is stored once and fanned out afterwards, and no subscriber blocks another."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

from support.aws import receive_all, receive_none
from support.backups import back_up, restored, small_cluster
from support.guarded import may, policy, queue
from support.keys import client
from support.operate import eventually, levada
from support.quotas import Tenant, throttled

# A batch of ten for this many subscriptions exceeds the 4,096 copies of a direct publish.
FILLERS = 420
RAW = {"RawMessageDelivery": "true"}


def large_topic(sns):
    """A topic whose subscribed queues do not exist, so that they cost no deliveries."""
    topic = sns.create_topic(Name="large", Attributes={"Policy": policy(may("sns:Subscribe", Principal="*"))})["TopicArn"]
    endpoints = (f"arn:aws:sqs:us-east-1:000000000000:missing-{n}" for n in range(FILLERS))
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda arn: sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn), endpoints))
    return topic


def publish(sns, topic):
    entries = [
        {
            "Id": str(n),
            "Subject": "subject",
            "MessageStructure": "json",
            "Message": json.dumps({"default": "other", "sqs": str(n)}),
            "MessageAttributes": {"n": {"DataType": "Number", "StringValue": str(n)}},
        }
        for n in range(10)
    ]
    response = sns.publish_batch(TopicArn=topic, PublishBatchRequestEntries=entries)
    return {entry["Id"]: entry["MessageId"] for entry in response["Successful"]}


def bodies(sqs, url, count):
    found = sorted(message["Body"] for message in receive_all(sqs, url, count, 120, VisibilityTimeout=600))
    receive_none(sqs, url, wait_s=1)
    return found


def test_a_stored_publish_survives_a_crash_and_a_restore(tmp_path):
    with small_cluster(3, {"LEVADA_PAUSE_WORKERS": "true"}) as cluster:
        first = cluster.nodes[0]
        sns = client(first, "sns")
        topic = large_topic(sns)

        def subscribe(**attributes):
            url, arn = queue(first)
            return url, sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn, Attributes=attributes)

        (plain, _), (removed, subscription) = subscribe(), subscribe()
        filtered, _ = subscribe(**RAW, FilterPolicy='{"n": [{"numeric": [">", 7]}]}')
        sns.subscribe(TopicArn=topic, Protocol="sms", Endpoint="+15555550100")
        ids = publish(client(cluster.nodes[1], "sns"), topic)
        late, _ = subscribe()
        sns.unsubscribe(SubscriptionArn=subscription["SubscriptionArn"])
        receive_none(client(first, "sqs"), plain)
        back_up(first, tmp_path / "backup")

        def check(nodes):
            sqs = client(nodes[0], "sqs")
            envelopes = [json.loads(body) for body in bodies(sqs, plain, 10)]
            assert {envelope["Message"]: envelope["MessageId"] for envelope in envelopes} == ids
            assert [envelope["Subject"] for envelope in envelopes] == ["subject"] * 10
            assert bodies(sqs, filtered, 2) == ["8", "9"]
            receive_none(sqs, late)
            receive_none(sqs, removed)
            sent = r'levada_deliveries_total{protocol="sms",result="delivered"} (\d+)'
            eventually(lambda: sum(int(n) for node in nodes for n in re.findall(sent, node.text("/metrics"))) >= 10, 120)

        for node in cluster.nodes:
            node.kill()
            del node.environment["LEVADA_PAUSE_WORKERS"]
        check(cluster.start().nodes)
    with restored(tmp_path / "backup") as node:
        check([node])


def test_a_subscriber_over_its_quota_gets_its_copies_later():
    with small_cluster() as cluster:
        (node,) = cluster.nodes
        sns, tenant = client(node, "sns"), Tenant(node)
        topic, sqs = large_topic(sns), tenant("sqs")
        public = {"Policy": policy(may("sqs:*", Principal="*"))}
        full, filler = (sqs.create_queue(QueueName=q, Attributes=public)["QueueUrl"] for q in ("full", "filler"))
        arn = f"arn:aws:sqs:us-east-1:{tenant.account}:full"
        tenant("sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn, Attributes=RAW)
        healthy, healthy_arn = queue(node)
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=healthy_arn, Attributes=RAW)
        for _ in range(10):
            sqs.send_message(QueueUrl=filler, MessageBody="x" * 200_000)
        tenant.limit(stored_bytes="1kB")
        assert throttled(sqs.send_message, QueueUrl=filler, MessageBody="x")

        sent = sorted(publish(sns, topic))
        assert bodies(client(node, "sqs"), healthy, 10) == sent
        receive_none(sqs, full)
        eventually(lambda: "over its storage quota" in levada("topics", "show", "large", endpoint=node.endpoint).stdout)
        sqs.delete_queue(QueueUrl=filler)
        assert bodies(sqs, full, 10) == sent
