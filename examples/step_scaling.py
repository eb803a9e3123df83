"""Scales workers in steps, with one alarm on the queue length for each step. Threads stand in for containers or machines."""

import threading
import time

from local_node import client, receive, subscribe_queue, unique

STEPS = {1: 1, 100: 4}  # Minimum queue length: number of workers.

cloudwatch, sns, sqs = client("cloudwatch"), client("sns"), client("sqs")
name = unique("jobs")
jobs = sqs.create_queue(QueueName=name)["QueueUrl"]
topic = sns.create_topic(Name=unique("scaling"))["TopicArn"]
notifications = subscribe_queue(topic, "scaling")
workers: list[threading.Event] = []
completed: set[str] = set()


def work(stop: threading.Event) -> None:
    while not stop.is_set():
        for message in sqs.receive_message(QueueUrl=jobs, WaitTimeSeconds=5).get("Messages", []):
            time.sleep(0.5)
            completed.add(message["MessageId"])
            sqs.delete_message(QueueUrl=jobs, ReceiptHandle=message["ReceiptHandle"])


def scale_on_next_alarm() -> None:
    receive(sqs, notifications)
    # Notifications can arrive twice or out of order, so use the current states.
    alarms = cloudwatch.describe_alarms(AlarmNamePrefix=name, StateValue="ALARM")["MetricAlarms"]
    target = max((STEPS[int(alarm["Threshold"])] for alarm in alarms), default=0)
    if target != len(workers):
        print(f"workers: {len(workers)} -> {target}")
    while len(workers) < target:
        workers.append(threading.Event())
        threading.Thread(target=work, args=[workers[-1]], daemon=True).start()
    while len(workers) > target:
        workers.pop().set()


def send_jobs(count: int) -> None:
    print(f"sending {count} jobs; alarms are evaluated once per minute")
    for number in range(count):
        sqs.send_message(QueueUrl=jobs, MessageBody=f"job {number}")


for length in STEPS:
    cloudwatch.put_metric_alarm(
        AlarmName=f"{name}-at-least-{length}",
        Namespace="AWS/SQS",
        MetricName="ApproximateNumberOfMessagesVisible",
        Dimensions=[{"Name": "QueueName", "Value": name}],
        Statistic="Maximum",
        Period=60,
        EvaluationPeriods=1,
        ComparisonOperator="GreaterThanOrEqualToThreshold",
        Threshold=length,
        AlarmActions=[topic],
        OKActions=[topic],
    )

send_jobs(20)
while not workers:
    scale_on_next_alarm()
send_jobs(380)
while workers:
    scale_on_next_alarm()
print(f"completed {len(completed)} jobs")
