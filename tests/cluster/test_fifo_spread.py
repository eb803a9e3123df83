"""High-throughput FIFO queues are spread over partitions by message group."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.aws import arn_of, attributes, client, receive_none, sqs_client
from support.backups import restored
from support.fifo import GROUPS, HIGH_THROUGHPUT, QUEUE_SCOPE, bodies_by_group, create, drain, entries, parts, send_to_all
from support.functions import Running, lambda_client, wanted
from support.nodes import Cluster
from support.operate import eventually, levada, name
from support.shop import admin

DECLARED = """
[[queues]]
name = "declared.fifo"
attributes = { FifoQueue = true, DeduplicationScope = "messageGroup", FifoThroughputLimit = "perMessageGroupId" }
"""
FAILS_B_ONCE = """
import json

def handler(event, context):
    blocked, failures = set(), []
    for record in event["Records"]:
        attributes = record["attributes"]
        if attributes["MessageGroupId"] in blocked or (record["body"], attributes["ApproximateReceiveCount"]) == ("b", "1"):
            blocked.add(attributes["MessageGroupId"])
            failures.append({"itemIdentifier": record["messageId"]})
        else:
            with open("seen", "a") as seen:
                print(json.dumps({"Body": record["body"], "Attributes": attributes}), file=seen)
    return {"batchItemFailures": failures}
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, partitions=3, extra_config=DECLARED) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def clients(cluster):
    return [sqs_client(endpoint) for endpoint in cluster.endpoints]


@pytest.fixture
def sqs(clients):
    return clients[0]


def assert_each_group_has(sqs, url, bodies):
    messages = drain(sqs, url, len(GROUPS) * len(bodies))
    assert bodies_by_group(messages) == dict.fromkeys(GROUPS, list(bodies))
    return messages


def test_groups_are_spread_ordered_and_deduplicated_through_every_node(cluster, clients, sqs):
    url = create(sqs, "spread")
    sent = [send_to_all(each, url, body, body) for each, body in zip(clients, "abc", strict=True)]
    assert send_to_all(clients[1], url, "a", "a") == sent[0]
    assert [part["waiting"] > 0 for part in parts(cluster.nodes[0], url)] == [True] * 3
    assert all(a[1] < b[1] < c[1] for a, b, c in zip(*sent, strict=True))
    numbers = dict(sent[0] + sent[1] + sent[2])
    assert len(set(numbers.values())) == 30
    peeked = json.loads(levada("queues", "peek", "spread.fifo", "--json", endpoint=cluster.endpoints[0]).stdout)["messages"]
    assert peeked and all(numbers[message["message_id"]] == message["sequence_number"] for message in peeked)
    received = assert_each_group_has(sqs, url, "abc")
    assert {message["MessageId"]: message["Attributes"]["SequenceNumber"] for message in received} == numbers


def test_a_queue_in_the_configuration_of_a_new_cluster_is_spread(cluster, sqs):
    (url,) = eventually(lambda: sqs.list_queues(QueueNamePrefix="declared").get("QueueUrls"))
    assert len(parts(cluster.nodes[0], url)) == 3


@pytest.mark.parametrize(("first", "second", "count"), [(HIGH_THROUGHPUT, QUEUE_SCOPE, 3), (QUEUE_SCOPE, HIGH_THROUGHPUT, 1)])
def test_order_and_deduplication_survive_mode_changes(cluster, clients, sqs, first, second, count):
    url = create(sqs, f"modes{count}", **first)
    sent = {"a": send_to_all(sqs, url, "a")}
    for body, mode in (("b", second), ("c", first)):
        sqs.set_queue_attributes(QueueUrl=url, Attributes=mode)
        sent[body] = send_to_all(clients[1], url, body)
        assert {each: send_to_all(clients[2], url, each) for each in sent} == sent
    assert len(parts(cluster.nodes[0], url)) == count
    assert_each_group_has(sqs, url, "abc")


def test_the_queue_scope_deduplicates_across_parts(clients, sqs):
    url = create(sqs, "scope")
    sqs.set_queue_attributes(QueueUrl=url, Attributes=QUEUE_SCOPE)
    assert len(set(send_to_all(sqs, url, "a", "shared"))) == 1
    assert bodies_by_group(drain(sqs, url, 1)) == {GROUPS[0]: ["a"]}

    def send(n):
        message = {"MessageBody": "b", "MessageGroupId": GROUPS[n % 10], "MessageDeduplicationId": str(n // 10)}
        response = clients[n % 3].send_message(QueueUrl=url, **message)
        return response["MessageId"], response["SequenceNumber"]

    with ThreadPoolExecutor(10) as pool:
        sent = set(pool.map(send, range(50)))
    assert {(message["MessageId"], message["Attributes"]["SequenceNumber"]) for message in drain(sqs, url, 5)} == sent


def test_a_receive_attempt_is_repeated_by_every_node(clients, sqs):
    url = create(sqs, "attempts")
    send_to_all(sqs, url, "a")
    for group in GROUPS:
        first, *repeated = (each.receive_message(QueueUrl=url, ReceiveRequestAttemptId=group)["Messages"] for each in clients)
        assert repeated == [first, first]
    receive_none(sqs, url)


def test_a_busy_part_does_not_starve_the_others(sqs):
    url, seen = create(sqs, "fair"), set()
    send_to_all(sqs, url, "a")

    def has_seen_all():
        response = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, VisibilityTimeout=0, AttributeNames=["All"])
        seen.update(bodies_by_group(response["Messages"]))
        return seen == set(GROUPS)

    eventually(has_seen_all)


def test_a_purge_clears_the_messages_and_ids_of_every_part(sqs):
    url = create(sqs, "purged")
    send_to_all(sqs, url, "a", "id")
    sqs.purge_queue(QueueUrl=url)
    send_to_all(sqs, url, "b", "id")
    assert_each_group_has(sqs, url, "b")


def test_published_dead_and_redriven_messages_join_their_groups(cluster, sqs):
    def count(url):
        return int(attributes(sqs, url)["ApproximateNumberOfMessages"])

    dead = create(sqs, "dead")
    url = create(sqs, "source", RedrivePolicy=json.dumps({"deadLetterTargetArn": arn_of(sqs, dead), "maxReceiveCount": 1}))
    sns = client("sns", cluster.endpoints[0])
    topic = sns.create_topic(Name="topic.fifo", Attributes={"FifoTopic": "true"})["TopicArn"]
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, url), Attributes={"RawMessageDelivery": "true"})
    send_to_all(sqs, dead, "b")
    send_to_all(sqs, url, "c")
    for group in GROUPS:
        sns.publish(TopicArn=topic, Message="d", MessageGroupId=group, MessageDeduplicationId=group)
    eventually(lambda: sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, VisibilityTimeout=0) and count(dead) == 30)
    send_to_all(sqs, url, "a")
    sqs.start_message_move_task(SourceArn=arn_of(sqs, dead), DestinationArn=arn_of(sqs, url))
    eventually(lambda: count(url) == 40)
    assert_each_group_has(sqs, url, "abcd")


def test_a_function_retries_partial_failures_in_group_order(cluster, sqs, tmp_path):
    url = create(sqs, "mapped", VisibilityTimeout="3")
    for body in "abc":
        send_to_all(sqs, url, body)
    functions = lambda_client(cluster.endpoints[1])
    functions.create_function(**wanted("consumer"))
    app = Running(tmp_path, cluster.endpoints[2], "consumer")
    (tmp_path / "app.py").write_text(FAILS_B_ONCE)
    with app:
        functions.create_event_source_mapping(
            FunctionName="consumer", EventSourceArn=arn_of(sqs, url), BatchSize=4, FunctionResponseTypes=["ReportBatchItemFailures"]
        )

        def processed():
            # On a busy machine, a visibility timeout can expire and repeat a message.
            return {group: "".join(dict.fromkeys(bodies)) for group, bodies in bodies_by_group(app.seen()).items()}

        eventually(lambda: sum(map(len, processed().values())) == 30)
        assert processed() == dict.fromkeys(GROUPS, "abc")


def test_selected_messages_are_deleted_redriven_and_resent_in_every_part(cluster, sqs):
    node, source, target = cluster.nodes[1], create(sqs, "selected"), create(sqs, "target")
    for body in "bcx":
        send_to_all(sqs, source, body * 40, body * 128)
    send_to_all(sqs, target, "a")

    def search(body):
        return admin(node, "queues/search", name="selected.fifo", text=body * 40)[1]["matches"]

    for operation, body in [("delete", "x"), ("redrive", "b")]:
        selectors = ["{partition}:{position}:{id}".format(**match) for match in search(body)]
        response = admin(node, f"queues/{operation}-messages", name="selected.fifo", to="target.fifo", messages=selectors)
        assert response == (200, {"removed": 10, "missing": 0})
    assert_each_group_has(sqs, target, ["a", "b" * 40])
    for match in search("c"):
        page = node.text("/console/queues/selected.fifo/messages/{partition}:{position}".format(**match))
        ((group, deduplication),) = re.findall(r"--message-group-id (\w+) --message-deduplication-id ([\w-]+)", page)
        sqs.send_message(QueueUrl=source, MessageBody="resent", MessageGroupId=group, MessageDeduplicationId=deduplication)
    assert_each_group_has(sqs, source, ["c" * 40, "resent"])


def test_a_backup_restores_the_parts_on_one_node(cluster, sqs, tmp_path):
    url = create(sqs, "restored")
    sent = send_to_all(sqs, url, "a")
    levada("backup", "--to", tmp_path / "backup", endpoint=cluster.endpoints[0])
    with restored(tmp_path / "backup") as node:
        other = sqs_client(node.endpoint)
        assert send_to_all(other, url, "a") == sent
        send_to_all(other, url, "b")
        assert_each_group_has(other, url, "ab")


def replica_sets(cluster, count):
    """The voters of each data partition, or None while replicas are still being placed."""
    settled = {
        each["partition"]: set(each["set"])
        for status in (node.document("/_levada/status") for node in cluster.nodes)
        for each in status["partitions"]
        if each["leader"] == status["node"] and len(each["set"]) == 3 and set(each["voters"] or ()) == set(each["set"])
    }
    return settled if settled.keys() >= set(range(1, count + 1)) else None


@pytest.mark.slow
def test_a_batch_fails_only_for_the_groups_of_an_unavailable_part():
    with Cluster(5, partitions=6) as cluster:
        first = cluster.nodes[0]
        placed = eventually(lambda: replica_sets(cluster, 6), 120)
        url = create(sqs_client(first.endpoint), "partial")
        sets = [placed[part["partition"]] for part in parts(first, url)]
        nodes = {name(node): node for node in cluster.nodes}
        lost = next({a, b} for a in nodes for b in nodes if a != b and 0 < sum({a, b} <= each for each in sets) < 3)
        sqs = sqs_client(nodes[min(nodes.keys() - lost)].endpoint)
        send_to_all(sqs, url, "a")
        for each in lost:
            nodes[each].kill()
        response = sqs.send_message_batch(QueueUrl=url, Entries=entries("b", "b-{}"))
        assert response["Successful"] and len(response["Successful"] + response["Failed"]) == len(GROUPS)
        assert {(entry["Code"], entry["SenderFault"]) for entry in response["Failed"]} == {("InternalError", False)}
        cluster.start()
        send_to_all(sqs, url, "b")
        assert_each_group_has(sqs, url, "ab")
