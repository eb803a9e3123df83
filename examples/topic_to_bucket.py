"""Archives a topic's messages in a bucket through a Firehose delivery stream."""

import json

from local_node import ROLE, client, print_objects, unique

firehose, s3, sns = client("firehose"), client("s3"), client("sns")
name = unique("purchases")

s3.create_bucket(Bucket=name)
stream = firehose.create_delivery_stream(
    DeliveryStreamName=name,
    ExtendedS3DestinationConfiguration={
        "RoleARN": ROLE,
        "BucketARN": f"arn:aws:s3:::{name}",
        "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 1},
        "ProcessingConfiguration": {"Enabled": True, "Processors": [{"Type": "AppendDelimiterToRecord"}]},
    },
)
topic = sns.create_topic(Name=name)["TopicArn"]
sns.subscribe(
    TopicArn=topic,
    Protocol="firehose",
    Endpoint=stream["DeliveryStreamARN"],
    Attributes={"SubscriptionRoleArn": ROLE, "RawMessageDelivery": "true"},
)

products = ("pencil", "eraser", "ruler")
for product in products:
    sns.publish(TopicArn=topic, Message=json.dumps({"product": product}))

print_objects(name, line_count=len(products))
