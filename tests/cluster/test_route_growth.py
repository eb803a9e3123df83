"""The CPU time of a catalog change does not grow with the number of routes, and a route's metadata charge covers its idle memory.

Run it with `-s` to print the measurements.
"""

import ctypes
import functools
import itertools
import time
from statistics import median

import pytest
from support.aws import arn_of
from support.functions import wanted
from support.guarded import ACCOUNT, ROLE, fresh
from support.limited import RELEASE_FREED_MEMORY, status_bytes
from support.nodes import Cluster
from support.pipes import create_pipe, streamed_table
from support.quotas import Tenant

FEW, MANY, SAMPLES = 10, 10_000, 50


def queue_arn(sqs):
    return arn_of(sqs, sqs.create_queue(QueueName=fresh())["QueueUrl"])


def stream_arn(kinesis):
    kinesis.create_stream(StreamName=(name := fresh()), ShardCount=1)
    kinesis.get_waiter("stream_exists").wait(StreamName=name, WaiterConfig={"Delay": 1})
    return kinesis.describe_stream_summary(StreamName=name)["StreamDescriptionSummary"][
        "StreamARN"
    ]


def pipes(tenant, source_arn=queue_arn, service="sqs"):
    api, source, target = tenant("pipes"), source_arn(tenant(service)), queue_arn(tenant("sqs"))
    while True:
        yield create_pipe(api, source, target)


def stream_pipes(tenant):
    return pipes(tenant, stream_arn, "kinesis")


def mappings(tenant):
    api, sqs = tenant("lambda"), tenant("sqs")
    sources = [queue_arn(sqs) for _ in range(100)]
    while True:
        function = api.create_function(**wanted(fresh()))["FunctionName"]
        for source in sources:
            yield api.create_event_source_mapping(
                FunctionName=function, EventSourceArn=source
            )


def table_destinations(tenant):
    api, target = tenant("dynamodb"), stream_arn(tenant("kinesis"))
    while True:
        yield api.enable_kinesis_streaming_destination(
            TableName=streamed_table(api)[0], StreamArn=target
        )


def log_subscriptions(tenant):
    api, target = tenant("logs"), stream_arn(tenant("kinesis"))
    while True:
        api.create_log_group(logGroupName=(name := fresh()))
        yield api.put_subscription_filter(
            logGroupName=name,
            filterName="f",
            filterPattern="",
            destinationArn=target,
            roleArn=ROLE,
        )


def delivery_streams(tenant):
    api, destination = (
        tenant("firehose"),
        {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{(bucket := fresh())}"},
    )
    tenant("s3").create_bucket(Bucket=bucket)
    while True:
        yield api.create_delivery_stream(
            DeliveryStreamName=fresh(), ExtendedS3DestinationConfiguration=destination
        )


def rules(tenant):
    api, targets = tenant("events"), [{"Id": "1", "Arn": queue_arn(tenant("sqs"))}]
    while True:
        api.create_event_bus(Name=(bus := fresh()))
        for _ in range(250):
            api.put_rule(Name=(name := fresh()), EventBusName=bus, EventPattern='{"source": ["test"]}')
            yield api.put_targets(Rule=name, EventBusName=bus, Targets=targets)


def subscriptions(tenant):
    api, functions = tenant("sns"), [tenant("lambda").create_function(**wanted(fresh()))["FunctionArn"] for _ in range(10)]
    while True:
        topic = api.create_topic(Name=fresh())["TopicArn"]
        for function in functions:
            yield api.subscribe(TopicArn=topic, Protocol="lambda", Endpoint=function)


def in_regions(kind, tenant):
    """A region holds a limited number of each resource, such as 1,000 pipes."""
    for number in itertools.count(1):
        yield from itertools.islice(kind(functools.partial(tenant, region=f"us-east-{number}")), 900)


def cpu_s(node):
    """The times in /proc have a resolution of 10 ms, which is more than a call takes."""
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(node.pid, ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


def sample(node, call):
    """The CPU seconds and the elapsed seconds of a call and the pause after it."""
    cpu_before, wall_before = cpu_s(node), time.monotonic()
    call()
    # Without a pause, one scan of the routes could serve many changes.
    time.sleep(0.1)
    return cpu_s(node) - cpu_before, time.monotonic() - wall_before


def measure(node, *calls):
    """The median CPU milliseconds of each call above the idle load, and the median idle CPU percentage.

    Periodic work on all routes takes as long as a hundred calls and falls into arbitrary samples, so it would dominate a mean.
    """
    rounds = [[sample(node, call) for call in (*calls, lambda: None)] for _ in range(SAMPLES)]
    *busy_samples, idle_samples = zip(*rounds, strict=True)
    idle = median(cpu / wall for cpu, wall in idle_samples)
    costs = [median(cpu - idle * wall for cpu, wall in samples) for samples in busy_samples]
    return *(round(cost * 1_000, 2) for cost in costs), round(idle * 100, 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    "kind",
    [
        pipes,
        stream_pipes,
        mappings,
        table_destinations,
        log_subscriptions,
        delivery_streams,
        rules,
        subscriptions,
    ],
)
def test_a_change_costs_the_same_with_many_routes(kind):
    cluster = Cluster(1)
    [node] = cluster.nodes
    node.environment |= RELEASE_FREED_MEMORY
    with cluster:
        tenant, other = Tenant(node, ACCOUNT), Tenant(node)("sqs")
        routes, results = in_regions(kind, tenant), []
        for added in [FEW, MANY - FEW - SAMPLES]:
            for _ in itertools.islice(routes, added):
                pass
            costs = measure(
                node,
                lambda: next(routes),
                lambda: other.create_queue(QueueName=fresh()),
            )
            results.append(
                (
                    *costs,
                    # VmRSS would include pages of the executable, which the kernel can evict at any time.
                    status_bytes(node, "RssAnon"),
                    tenant.status("metadata_bytes")["usage"],
                )
            )
        creation, unrelated, idle, memory, charge = zip(*results, strict=True)
        memory, charge = (
            (many - few) // (MANY - FEW) for few, many in [memory, charge]
        )
        print(
            f"{kind.__name__}: ms per creation {creation}, per CreateQueue {unrelated}, idle % {idle}; {memory} bytes are charged as {charge}"
        )
        assert creation[1] < 2 * creation[0] and unrelated[1] < 2 * unrelated[0]
        # A subscription has no idle worker, so its charge has no margin for the noise of this measurement.
        assert memory <= charge * (1.2 if kind is subscriptions else 1)
