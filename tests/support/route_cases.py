"""How to build each kind of route, and a loop through it. The keys of `CASES` are the `kind` labels of `levada_route_memory_bytes`."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field

from support.guarded import may, policy
from support.pipes import item, schedule
from support.routes import (
    Bucket, DeliveryStream, Endpoint, Function, LogGroup, Pipe, Queue, Rule, Schedule, Stream, StreamDelivery, StreamPipe, Table, Topic,
)

KIB, MIB = 1 << 10, 1 << 20
# For the envelope that a route or a test adds to a record.
ENVELOPE_BYTES = 2 * KIB
# What circles in a loop. It is constant, so that a growing record does not end the loop.
LAP = json.dumps({"text": "x" * 8_000})


class NotifiedQueue(Queue):
    """A queue with the grant that a bucket's notification needs."""

    def create(self):
        super().create()
        self.set_policy(policy())

    def set_policy(self, text):
        grant = may(self.action, on=self.arn, Principal={"Service": "s3.amazonaws.com"})
        super().set_policy(policy(grant, *json.loads(text)["Statement"]))


class NotifiedPipe(Pipe):
    kind = NotifiedQueue


def feed_back(pipe, target, **parameters):
    pipe.connect(target, InputTemplate=LAP, **parameters)


def pipe_loop(kind, **parameters):
    def build(site):
        first, second = kind(site), kind(site)
        feed_back(first, second.source, **parameters)
        feed_back(second, first.source, **parameters)
        return first

    return build


def queue_mapping_loop(site):
    queue, function = Queue(site), Function(site)
    site.run(function, "sqs", "send_message", QueueUrl=queue.url, MessageBody=LAP)
    queue.connect(function)
    return queue


def stream_mapping_loop(site):
    table, function = Table(site), Function(site)
    site.run(function, "dynamodb", "put_item", TableName=table.name, Item=item("UNIQUE"))
    table.connect(function)
    return table


def async_invocation_loop(site):
    function, pipe = Function(site), Pipe(site)
    function.connect(pipe.source)
    feed_back(pipe, function, LambdaFunctionParameters={"InvocationType": "FIRE_AND_FORGET"})
    return function


def delivery_stream_loop(site):
    delivery, bucket, pipe = StreamDelivery(site), Bucket(site), NotifiedPipe(site)
    delivery.connect(bucket)
    bucket.connect(pipe.source)
    feed_back(pipe, delivery.source, KinesisStreamParameters={"PartitionKey": "k"})
    return delivery


def log_subscription_loop(site):
    group, pipe = LogGroup(site), StreamPipe(site)
    group.connect(pipe.source)
    feed_back(pipe, group)
    return group


def table_destination_loop(site):
    table, stream, function = Table(site), Stream(site), Function(site)
    site.run(function, "dynamodb", "put_item", TableName=table.name, Item=item("UNIQUE", text=LAP))
    table.connect(stream)
    stream.connect(function)
    return table


def rule_loop(site):
    rule, pipe = Rule(site), Pipe(site)
    rule.connect(pipe.source)
    feed_back(pipe, rule, EventBridgeEventBusParameters={"Source": "test", "DetailType": "test"})
    return rule


def schedule_loop(site):
    group, function = Schedule(site), Function(site)
    group.connect(function)
    site.run(function, "scheduler", "create_schedule", GroupName=group.name, **schedule(function.arn, RoleArn=site.role) | {"Name": "UNIQUE"})
    return group


def notification_loop(site):
    """A topic, a delivery stream and a bucket, without a pipe or a function."""
    topic, delivery = Topic(site), DeliveryStream(site)
    topic.connect(delivery)
    topic.set_policy(policy(may(topic.action, on=topic.arn, Principal={"Service": "s3.amazonaws.com"})))
    delivery.bucket.connect(topic)
    return topic


@dataclass(frozen=True)
class Case:
    source: type
    target: type
    # The largest record that the source and the target accept with their default settings.
    record_bytes: int
    # Builds a loop, and returns the resource whose `produce` starts it.
    loop: Callable
    # Whether every resource in that loop passes the hop count on. Otherwise, only a rate quota can limit the loop.
    loop_stops: bool = False
    # Whether all routes read one source, so that one record reaches every target.
    shares_source: bool = False
    # The input template of a pipe.
    template: str = ""
    # Further arguments of the source's `connect`.
    options: dict = field(default_factory=dict)
    # Whose policy has the Deny: "target", or "source" or "role" if the target's policy cannot have one.
    denied_by: str = "target"
    # The target in the scenarios about access, if it differs.
    guarded_target: type | None = None
    # Whether a denied record is dropped and counted. Otherwise, it is retried.
    drops_denied: bool = False
    # The scenarios that cannot apply, each with the reason.
    exempt: dict = field(default_factory=dict)

    @property
    def has_role(self):
        return "deleted_role" not in self.exempt


CASES = {
    "queue_pipe": Case(Pipe, Queue, MIB, pipe_loop(Pipe), loop_stops=True, template="<$.body>"),
    "stream_pipe": Case(
        StreamPipe, Queue, MIB, pipe_loop(StreamPipe, KinesisStreamParameters={"PartitionKey": "k"}), shares_source=True, template="<$.data>"
    ),
    "queue_mapping": Case(Queue, Function, MIB, queue_mapping_loop, loop_stops=True, denied_by="source"),
    "stream_mapping": Case(Stream, Function, MIB, stream_mapping_loop, loop_stops=True, shares_source=True, denied_by="source"),
    "async_invocation": Case(Function, Queue, MIB, async_invocation_loop, loop_stops=True),
    "delivery_stream": Case(StreamDelivery, Bucket, MIB, delivery_stream_loop, shares_source=True),
    "log_subscription": Case(LogGroup, Stream, MIB, log_subscription_loop),
    "table_destination": Case(
        Table, Stream, 400 * KIB, table_destination_loop, exempt={"deleted_role": "EnableKinesisStreamingDestination takes no role"}
    ),
    "rule": Case(Rule, Queue, 1016 * KIB, rule_loop, loop_stops=True, shares_source=True, options={"has_role": True}),
    "schedule": Case(Schedule, Queue, 256 * KIB, schedule_loop, loop_stops=True, shares_source=True),
    # Only the subscription of a delivery stream has a role.
    "subscription": Case(
        Topic, Endpoint, 256 * KIB, notification_loop, shares_source=True, denied_by="role", guarded_target=DeliveryStream, drops_denied=True
    ),
    # A notification contains only the key, which can have 1 KiB.
    "bucket_notification": Case(
        Bucket, NotifiedQueue, KIB + ENVELOPE_BYTES, notification_loop, exempt={"deleted_role": "a notification acts as s3.amazonaws.com"}
    ),
}
