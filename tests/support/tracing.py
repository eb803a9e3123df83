"""Looks up traced messages, and makes the mistakes that a trace must explain."""

import json
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import cycle
from typing import Any

from support import boto
from support.guarded import fresh, may, policy
from support.hosted import deploy, execution_role
from support.keys import ROOT
from support.nodes import Node
from support.operate import eventually, levada

ENFORCE = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
# Payload text that no trace may contain.
SECRET = "card-4111"
ORDER = json.dumps({"kind": "order", "card": SECRET})
Step = dict[str, Any]


class Account:
    """Sends each request to the next node."""

    def __init__(self, nodes: Sequence[Node], key: tuple[str, str] = ROOT) -> None:
        self.nodes, self.key, self.turns = nodes, key, cycle(nodes)

    def aws(self, service: str, **options: Any) -> Any:
        return boto.client(service, next(self.turns).endpoint, *self.key, **options)

    def run(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        keys = {"AWS_ACCESS_KEY_ID": self.key[0], "AWS_SECRET_ACCESS_KEY": self.key[1]}
        done: subprocess.CompletedProcess[str] = levada(*words, endpoint=next(self.turns).endpoint, environment=keys, check=check)
        return done

    def document(self, *words: str) -> Any:
        done = self.run(*words, "--json", check=False)
        assert done.stdout, done.stderr
        return json.loads(done.stdout)

    def other(self, number: str) -> "Account":
        key = self.document("auth", "root-key", "--account", number)
        return Account(self.nodes, (key["access_key_id"], key["secret_access_key"]))

    def steps(self, message_id: str, until: str, count: int = 1) -> list[Step]:
        """Waits for `count` steps of the kind `until`."""

        def look_up() -> list[Step]:
            steps = self.document("trace", message_id)["steps"]
            return steps if kinds(steps).count(until) >= count else []

        return list(eventually(look_up, 120, lambda: self.run("trace", message_id, check=False).stdout, interval_s=0.5))

    def notes(self, message_id: str) -> list[str]:
        return [note["code"] for note in self.document("trace", message_id)["notes"]]

    def queue(self, name: str | None = None, region: str = "us-east-1", **attributes: str) -> "Queue":
        sqs, name = self.aws("sqs", region=region), name or fresh()
        url = sqs.create_queue(QueueName=name, Attributes=attributes | ({"FifoQueue": "true"} if "." in name else {}))["QueueUrl"]
        return Queue(self, name, url, sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"])

    def topic(self, target: str, name: str | None = None, **attributes: str) -> str:
        sns = self.aws("sns")
        arn: str = sns.create_topic(Name=name or fresh())["TopicArn"]
        sns.subscribe(TopicArn=arn, Protocol=target.split(":")[2], Endpoint=target, Attributes=attributes)
        return arn

    def publish(self, topic: str) -> str:
        return str(self.aws("sns").publish(TopicArn=topic, Message=ORDER)["MessageId"])

    def role(self, service: str) -> str:
        iam = self.aws("iam")
        arn: str = execution_role(iam, service=f"{service}.amazonaws.com")
        iam.put_role_policy(RoleName=arn.split("/")[-1], PolicyName="all", PolicyDocument=policy(may("sqs:*", "logs:*", "s3:*")))
        return arn

    def function(self, statement: str, name: str | None = None, imports: str = "json") -> str:
        functions = self.aws("lambda")
        name = deploy(functions, {"app.py": f"import {imports}\ndef handler(event, context):\n    {statement}\n"}, name, Role=self.role("lambda"))
        functions.add_permission(FunctionName=name, StatementId="sns", Action="lambda:InvokeFunction", Principal="sns.amazonaws.com")
        return str(functions.get_function_configuration(FunctionName=name)["FunctionArn"])


@dataclass
class Queue:
    account: Account
    name: str
    url: str
    arn: str

    def call(self, action: str, **parameters: Any) -> Any:
        return getattr(self.account.aws("sqs"), action)(QueueUrl=self.url, **parameters)

    def send(self, **parameters: Any) -> str:
        return str(self.call("send_message", MessageBody=ORDER, **parameters)["MessageId"])

    def receive(self, **parameters: Any) -> Any:
        return eventually(lambda: self.call("receive_message", WaitTimeSeconds=5, **parameters).get("Messages"))[0]

    def delete(self, message: Any) -> None:
        self.call("delete_message", ReceiptHandle=message["ReceiptHandle"])

    def consume_with(self, function: str, **parameters: Any) -> None:
        self.account.aws("lambda").create_event_source_mapping(FunctionName=function, EventSourceArn=self.arn, **parameters)

    def redrive_policy(self, receives: int = 1) -> str:
        return json.dumps({"deadLetterTargetArn": self.arn, "maxReceiveCount": receives})


def kinds(steps: list[Step]) -> list[str]:
    return [step["kind"] for step in steps]


def missing_bucket(account: Account) -> str:
    firehose, name = account.aws("firehose"), fresh()
    bucket = {"RoleARN": account.role("firehose"), "BucketARN": "arn:aws:s3:::absent", "BufferingHints": {"IntervalInSeconds": 0, "SizeInMBs": 1}}
    firehose.create_delivery_stream(DeliveryStreamName=name, ExtendedS3DestinationConfiguration=bucket)
    return str(firehose.put_record(DeliveryStreamName=name, Record={"Data": ORDER})["RecordId"])


def wrong_region(account: Account) -> str:
    return account.publish(account.topic(account.queue(region="eu-west-1").arn.replace("eu-west-1", "us-east-1")))


def import_error(account: Account) -> str:
    return account.publish(account.topic(account.function("pass", imports="absent_module")))


def missing_queue_policy(account: Account) -> str:
    other, sns = account.other("111122223333"), account.aws("sns")
    topic = sns.create_topic(Name=fresh())["TopicArn"]
    sns.add_permission(TopicArn=topic, Label="partner", AWSAccountId=["111122223333"], ActionName=["Subscribe"])
    other.aws("sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=other.queue().arn)
    return account.publish(topic)


def handler_error(account: Account) -> str:
    queue = account.queue("billing", RedrivePolicy=account.queue("billing-dead").redrive_policy())
    queue.consume_with(account.function("return json.loads(event['Records'][0]['body'])['total']", "charge"))
    topic = account.topic(queue.arn, "orders", RawMessageDelivery="true")
    account.topic(account.queue("refunds").arn, "orders", FilterPolicy='{"kind": ["refund"]}', FilterPolicyScope="MessageBody")
    return account.publish(topic)


def missing_filter_scope(account: Account) -> str:
    return account.publish(account.topic(account.queue().arn, FilterPolicy='{"kind": ["order"]}'))


def filter_without_body(account: Account) -> str:
    queue = account.queue()
    queue.consume_with(account.function("pass", "filtered"), FilterCriteria={"Filters": [{"Pattern": '{"kind": ["order"]}'}]})
    return queue.send()


def pattern_typo(account: Account) -> str:
    events = account.aws("events")
    events.create_event_bus(Name="shop")
    events.put_rule(Name="typo", EventBusName="shop", EventPattern='{"source": ["shop"], "detail": {"kind": ["oder"]}}')
    entry = {"EventBusName": "shop", "Source": "shop", "DetailType": "Order", "Detail": ORDER}
    return str(events.put_events(Entries=[entry])["Entries"][0]["EventId"])


def reused_deduplication_id(account: Account) -> str:
    queue = account.queue("reused.fifo")
    return [queue.send(MessageGroupId="a", MessageDeduplicationId="same") for _ in range(2)][-1]


def blocked_group(account: Account) -> str:
    queue = account.queue("blocked.fifo", VisibilityTimeout="3600")
    sent = [queue.send(MessageGroupId="customer-7", MessageDeduplicationId=str(n)) for n in range(4)]
    queue.receive()
    return sent[-1]


# Each mistake returns the ID that its sender received. It maps to the last step to wait for, and the text that names the cause.
MISTAKES: dict[Callable[[Account], str], tuple[str, str]] = {
    wrong_region: ("failed", "exists in eu-west-1"),
    missing_bucket: ("failed", "NoSuchBucket"),
    import_error: ("handler_error", "No module named 'absent_module'"),
    missing_queue_policy: ("denied", "policy"),
    missing_filter_scope: ("filtered_out", "set FilterPolicyScope to MessageBody"),
    filter_without_body: ("filtered_out", 'It exists under "body"'),
    pattern_typo: ("unmatched", 'Field "detail.kind"'),
    reused_deduplication_id: ("deduplicated", "MessageDeduplicationId"),
    blocked_group: ("blocked", "Group customer-7 waits for message"),
    handler_error: ("handler_error", "KeyError: 'total'"),
}
