"""Forwards the sales of a shop to a central node. They wait at the edge until the central queue is available."""

import os
import time

from local_node import ROLE, SESSION, client, receive, unique

EDGE = os.environ.get("EDGE_ENDPOINT", "http://127.0.0.1:4567")
edge, pipes = (SESSION.client(service, endpoint_url=EDGE) for service in ("sqs", "pipes"))
name = unique("sales") + ".fifo"

outbox = edge.create_queue(QueueName=name, Attributes={"FifoQueue": "true"})["QueueUrl"]
pipes.create_pipe(
    Name=name,
    RoleArn=ROLE,
    Source=f"arn:aws:sqs:us-east-1:000000000000:{name}",
    Target=f"arn:aws-remote-central:sqs:us-east-1:000000000000:{name}",
)
for number in "123":
    edge.send_message(QueueUrl=outbox, MessageBody=f"sale {number}", MessageGroupId="register-1", MessageDeduplicationId=number)

while not (reason := pipes.describe_pipe(Name=name)["StateReason"]).startswith("PROBLEM"):
    time.sleep(0.2)
print("edge:", reason)

central = client("sqs")
inbox = central.create_queue(QueueName=name, Attributes={"FifoQueue": "true"})["QueueUrl"]
for _ in range(3):
    print("central:", receive(central, inbox))
