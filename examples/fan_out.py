"""Publishes each order once. Filter policies select the queues that receive it."""

import json

from local_node import client, receive, subscribe_queue, unique

sns, sqs = client("sns"), client("sqs")
topic = sns.create_topic(Name=unique("orders"))["TopicArn"]

queues = {"all": subscribe_queue(topic, "all")}
for state in ("placed", "canceled", "declined"):
    policy = json.dumps({"state": [state]})
    queues[state] = subscribe_queue(topic, state, FilterPolicy=policy, FilterPolicyScope="MessageBody")

for order, state in {1036: "placed", 1037: "canceled", 1038: "declined", 1039: "placed"}.items():
    sns.publish(TopicArn=topic, Message=json.dumps({"order": order, "product": "pencil", "state": state}))

for name, count in {"all": 4, "placed": 2, "canceled": 1, "declined": 1}.items():
    orders = [json.loads(receive(sqs, queues[name]))["order"] for _ in range(count)]
    print(f"{name}: {sorted(orders)}")
