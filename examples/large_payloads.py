"""Sends messages that exceed the size limit. AWS's extended clients store the payload in a bucket and send a pointer."""

import secrets

from local_node import CREDENTIALS, ENDPOINT, client, receive, subscribe_queue, unique
from sns_extended_client import SNSExtendedClientSession  # type: ignore
from sqs_extended_client import SQSExtendedClientSession  # type: ignore

s3, bucket = client("s3"), unique("payloads")
s3.create_bucket(Bucket=bucket)

sqs = SQSExtendedClientSession(**CREDENTIALS).client("sqs", endpoint_url=ENDPOINT)
sns = SNSExtendedClientSession(**CREDENTIALS).client("sns", endpoint_url=ENDPOINT)
for extended in (sqs, sns):
    extended.s3_client = s3  # The default client would connect to Amazon S3.
    extended.large_payload_support = bucket
sqs.delete_payload_from_s3 = True

# The subscription must use raw message delivery, so that the SQS client recognizes the pointer.
topic = sns.create_topic(Name=unique("reports"))["TopicArn"]
queue = subscribe_queue(topic, "reports")

report = secrets.token_hex(10_000_000)
sqs.send_message(QueueUrl=queue, MessageBody=report)
sns.publish(TopicArn=topic, Message=report)
print("objects after sending:", s3.list_objects_v2(Bucket=bucket)["KeyCount"])

for _ in range(2):
    body = receive(sqs, queue)
    print(f"received {len(body):,} bytes, intact: {body == report}")
print("objects after deleting the messages:", s3.list_objects_v2(Bucket=bucket)["KeyCount"])
