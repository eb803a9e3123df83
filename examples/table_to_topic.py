"""Publishes an event whenever an order is shipped. The application writes only to the table, so it cannot lose an event."""

import json

from local_node import ROLE, client, receive, subscribe_queue, unique

dynamodb, name = client("dynamodb"), unique("orders")
table = dynamodb.create_table(
    TableName=name,
    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
    AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    BillingMode="PAY_PER_REQUEST",
    StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
)["TableDescription"]
topic = client("sns").create_topic(Name=name)["TopicArn"]
queue = subscribe_queue(topic, "shipments")

shipped = {"dynamodb": {"NewImage": {"state": {"S": ["shipped"]}}}}
client("pipes").create_pipe(
    Name=name,
    RoleArn=ROLE,
    Source=table["LatestStreamArn"],
    SourceParameters={
        "DynamoDBStreamParameters": {"StartingPosition": "TRIM_HORIZON"},
        "FilterCriteria": {"Filters": [{"Pattern": json.dumps(shipped)}]},
    },
    Target=topic,
    TargetParameters={"InputTemplate": '{"order": <$.dynamodb.Keys.id.S>, "was": <$.dynamodb.OldImage.state.S>}'},
)

for state in ("placed", "paid", "shipped"):
    dynamodb.put_item(TableName=name, Item={"id": {"S": "1036"}, "state": {"S": state}})
print(receive(client("sqs"), queue))
