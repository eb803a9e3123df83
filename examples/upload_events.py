"""Sends the event of an upload through a topic to two queues and a function. Needs `levada serve --run-functions`."""

import io
import json
import time
import zipfile

from local_node import ROLE, client, receive, subscribe_queue, unique

HANDLER = """
import json

def handler(event, context):
    for record in json.loads(event["Records"][0]["Sns"]["Message"]).get("Records", []):
        print("function: {key} has {size} bytes".format(**record["s3"]["object"]))
"""

functions, logs, s3, sns, sqs = map(client, ("lambda", "logs", "s3", "sns", "sqs"))
name = unique("uploads")

topic = sns.create_topic(Name=name)["TopicArn"]
s3.create_bucket(Bucket=name)
notification = {"TopicConfigurations": [{"TopicArn": topic, "Events": ["s3:ObjectCreated:*"]}]}
s3.put_bucket_notification_configuration(Bucket=name, NotificationConfiguration=notification)
queues = {purpose: subscribe_queue(topic, purpose) for purpose in ("thumbnails", "search")}

code = io.BytesIO()
with zipfile.ZipFile(code, "w") as archive:
    archive.writestr("app.py", HANDLER)
log_group = f"/aws/lambda/{name}"
logs.create_log_group(logGroupName=log_group)
function = functions.create_function(
    FunctionName=name, Role=ROLE, Runtime="python3.15", Handler="app.handler", Code={"ZipFile": code.getvalue()}, Timeout=30
)
sns.subscribe(TopicArn=topic, Protocol="lambda", Endpoint=function["FunctionArn"])

s3.put_object(Bucket=name, Key="cat.jpg", Body=bytes(2048))

for purpose, url in queues.items():
    # S3 also sends a test event, which has no records.
    while not (records := json.loads(receive(sqs, url)).get("Records")):
        pass
    print(f"{purpose}: {records[0]['eventName']} {records[0]['s3']['object']['key']}")

print("waiting for the function's log; the node must run with --run-functions")
while not (events := logs.filter_log_events(logGroupName=log_group, filterPattern='"function:"')["events"]):
    time.sleep(0.5)
print(events[0]["message"].strip())
