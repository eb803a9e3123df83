"""An alarm is told of, though the node dies that looks at alarms."""

import json
import time

import boto3
from botocore.config import Config
from support.nodes import Cluster
from support.operate import eventually

# Figures are of whole minutes: two of them, and some seconds for an election.
TOLD_WITHIN_S = 2 * 60 + 20
BEFORE_THE_NEXT_MINUTE_S = 55
TOPIC = "arn:aws:sns:us-east-1:000000000000:on-call"


def client(node, service):
    config = Config(retries={"total_max_attempts": 4}, read_timeout=15)
    return boto3.client(
        service, endpoint_url=node.endpoint, region_name="us-east-1", aws_access_key_id="any", aws_secret_access_key="any", config=config
    )


def watch(node, name):
    """A queue with a message that waits, and an alarm on it."""
    sqs = client(node, "sqs")
    sqs.send_message(QueueUrl=sqs.create_queue(QueueName=name)["QueueUrl"], MessageBody="wait")
    client(node, "cloudwatch").put_metric_alarm(
        AlarmName=name,
        Namespace="AWS/SQS",
        Dimensions=[{"Name": "QueueName", "Value": name}],
        MetricName="ApproximateNumberOfMessagesVisible",
        Statistic="Maximum",
        Period=60,
        EvaluationPeriods=1,
        ComparisonOperator="GreaterThanThreshold",
        Threshold=0,
        AlarmActions=[TOPIC],
    )


def test_who_takes_over_tells_of_alarms():
    with Cluster(3, partitions=6) as cluster:
        first = cluster.nodes[0]
        client(first, "sns").create_topic(Name="on-call")
        told = client(first, "sqs").create_queue(QueueName="told")["QueueUrl"]
        client(first, "sns").subscribe(
            TopicArn=TOPIC, Protocol="sqs", Endpoint="arn:aws:sqs:us-east-1:000000000000:told", Attributes={"RawMessageDelivery": "true"}
        )
        watch(first, "before")
        home = eventually(
            lambda: next((node for node in cluster.nodes if "an alarm has changed" in node.log_text()), None), TOLD_WITHIN_S
        )
        others = [node for node in cluster.nodes if node is not home]
        watch(others[0], "after")
        # The worst moment: the minute is over, and its alarms were not looked at yet.
        time.sleep(60.7 - time.time() % 60)
        home.kill()
        sqs, said = client(others[0], "sqs"), []
        url = told.replace(first.endpoint, others[0].endpoint)
        end = time.monotonic() + BEFORE_THE_NEXT_MINUTE_S
        while "after" not in said:
            assert time.monotonic() < end, (said, [node.log_tail() for node in others])
            for message in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=2, MaxNumberOfMessages=10).get("Messages", []):
                alarm = json.loads(message["Body"])
                said += [alarm["AlarmName"]] if alarm["NewStateValue"] == "ALARM" else []
                sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        print(f"told {time.time() % 60:.1f} s after the end of the period")
        assert sorted(said) == ["after", "before"]
