"""The steps that `levada trace` shows, its sampling rates and its permissions."""

import json
import uuid

import pytest
from support.backups import back_up, restored, small_cluster
from support.endpoints import HttpEndpoint, follow
from support.guarded import User, fresh, may, may_not, policy, stream
from support.hosted import RUN_FUNCTIONS
from support.nodes import Cluster
from support.operate import eventually
from support.tracing import ENFORCE, ORDER, Account, kinds


@pytest.fixture(scope="module")
def root():
    cluster = Cluster(1)
    cluster.nodes[0].environment |= ENFORCE | RUN_FUNCTIONS
    with cluster:
        yield Account(cluster.nodes)


@pytest.mark.parametrize("fifo", [{}, {"MessageGroupId": "a", "MessageDeduplicationId": "1"}])
def test_a_message_is_followed_through_a_dead_letter_queue_and_back(root, fifo):
    suffix = ".fifo" if fifo else ""
    dead = root.queue(fresh() + suffix)
    queue = root.queue(fresh() + suffix, RedrivePolicy=dead.redrive_policy(2), VisibilityTimeout="600")
    sent = queue.send(**fifo)
    queue.call("change_message_visibility", ReceiptHandle=queue.receive()["ReceiptHandle"], VisibilityTimeout=0)
    queue.receive(VisibilityTimeout=0)
    assert "Messages" not in queue.call("receive_message", WaitTimeSeconds=1)
    root.steps(sent, until="dead_lettered")
    root.aws("sqs").start_message_move_task(SourceArn=dead.arn)
    queue.delete(redriven := queue.receive())
    steps = root.steps(sent, until="deleted")
    assert kinds(steps) == ["accepted", "received", "returned", "received", "returned", "dead_lettered", "redriven", "received", "deleted"]
    for other_id in (redriven["MessageId"], steps[0]["trace_id"], f" {sent.upper()} "):
        assert root.document("trace", other_id)["steps"] == steps


def test_what_a_function_sends_continues_the_trace(root):
    source, sink = root.queue(), root.queue()
    send = f"boto3.client('sqs', endpoint_url='{root.nodes[0].endpoint}').send_message(QueueUrl='{sink.url}', MessageBody='done')"
    source.consume_with(root.function(send, imports="boto3"))
    sent = source.send()
    result = sink.receive(VisibilityTimeout=600)["MessageId"]
    steps = root.steps(sent, until="deleted")
    assert "handled" in kinds(steps) and result in [step["id"] for step in steps]
    assert root.document("trace", result)["steps"][0]["id"] == sent


def test_a_stream_record_is_found_by_its_sequence_number(root):
    kinesis, arn = root.aws("kinesis"), stream(root.nodes[0])
    put = kinesis.put_record(StreamARN=arn, PartitionKey="k", Data=ORDER)
    assert kinds(root.steps(put["SequenceNumber"], until="waiting")) == ["accepted", "waiting"]
    start = kinesis.get_shard_iterator(StreamARN=arn, ShardId=put["ShardId"], ShardIteratorType="TRIM_HORIZON")
    assert kinesis.get_records(ShardIterator=start["ShardIterator"])["Records"][0]["Data"] == ORDER.encode()
    assert kinds(root.steps(put["SequenceNumber"], until="received")) == ["accepted", "received"]


def test_a_failing_endpoint_is_shown_with_its_status_and_without_its_token(root):
    sns = root.aws("sns")
    topic = sns.create_topic(Name=fresh())["TopicArn"]
    with HttpEndpoint(lambda request: 503 if request.kind == "Notification" else 200) as endpoint:
        sns.subscribe(TopicArn=topic, Protocol="http", Endpoint=f"{endpoint.url}/token-1?key=token-2")
        assert "pending confirmation" in root.run("trace", root.publish(topic)).stdout
        follow(endpoint.next().document["SubscribeURL"])
        steps = json.dumps(root.steps(root.publish(topic), until="failed"))
    assert endpoint.url in steps and "status 503" in steps and "token-" not in steps


def test_a_concurrency_of_zero_and_ignored_item_failures_are_explained(root):
    queue, functions = root.queue(), root.aws("lambda")
    function = root.function("return {'batchItemFailures': [{'itemIdentifier': event['Records'][0]['messageId']}]}")
    functions.put_function_concurrency(FunctionName=function, ReservedConcurrentExecutions=0)
    queue.consume_with(function)
    sent = queue.send()
    eventually(lambda: "reserved concurrency is 0" in root.run("trace", sent).stdout, interval_s=1)
    functions.delete_function_concurrency(FunctionName=function)
    assert "Add ReportBatchItemFailures" in json.dumps(root.steps(sent, until="deleted"))


def test_an_explicit_deny_is_named(root):
    queue = root.queue()
    topic = root.topic(queue.arn)
    queue.call("set_queue_attributes", Attributes={"Policy": policy(may_not("sqs:SendMessage", on=queue.arn, Principal="*"))})
    [denial, *_] = (step for step in root.steps(root.publish(topic), until="denied") if step["kind"] == "denied")
    assert denial["target"] == queue.arn and "explicit" in denial["detail"]


def test_delayed_in_flight_and_purged_messages_are_found(root):
    queue = root.queue(VisibilityTimeout="3600")
    sent = {"delayed": queue.send(DelaySeconds=900), "in-flight": queue.send()}
    queue.receive()
    for state, message_id in sent.items():
        [message] = root.document("queues", "peek", queue.name, "--state", state)["messages"]
        assert (message["message_id"], message["state"]) == (message_id, state)
        assert root.steps(message_id, until=state.replace("-", "_"))[-1]["visible_at_ms"] == message["visible_at_ms"]
    assert root.document("queues", "peek", queue.name)["messages"] == []
    root.run("queues", "release", queue.name, sent["in-flight"])
    assert queue.receive()["MessageId"] == sent["in-flight"]
    queue.call("purge_queue")
    assert kinds(root.steps(sent["delayed"], until="purged")) == ["accepted", "purged"]


@pytest.mark.slow
def test_an_expired_message_is_found(root):
    assert kinds(root.steps(root.queue(MessageRetentionPeriod="60").send(), until="expired")) == ["accepted", "expired"]


def test_a_group_is_released_in_order_and_only_with_permission(root):
    queue = root.queue(f"{fresh()}.fifo", VisibilityTimeout="3600")
    sent = [queue.send(MessageGroupId="it's", MessageDeduplicationId=str(n)) for n in range(3)]
    queue.receive()
    assert f"group it's is blocked: 2 waiting for message {sent[0]}" in root.run("queues", "show", queue.name).stdout
    release = ("queues", "release", queue.name, "--group", "it's")
    viewer = Account(root.nodes, User(root.nodes[0], may("levada:queues/*")).key)
    assert "not authorized" in viewer.run(*release, check=False).stderr
    assert root.document(*release)["released"] == sent[:1]
    assert queue.receive()["MessageId"] == sent[0]


def test_a_caller_sees_only_the_resources_that_it_may_read(root):
    queue = root.queue()
    sent = root.publish(topic := root.topic(queue.arn))
    queue.receive()
    user = User(root.nodes[0])
    caller = Account(root.nodes, user.key)

    def resources():
        return {step["resource"] for step in caller.document("trace", sent)["steps"]}

    assert "levada:trace/show" in caller.run("trace", sent, check=False).stderr
    user.grant(may("levada:trace/show"))
    assert not resources() and caller.notes(sent) == caller.notes(str(uuid.uuid4()))
    user.grant(may("sns:GetTopicAttributes", on=topic))
    assert resources() == {topic} and "not_visible" in caller.notes(sent)
    user.grant(may("levada:queues/show"), may_not("sqs:ReceiveMessage"))
    assert resources() == {topic, queue.arn}
    user.grant(may_not("sqs:*", on=queue.arn))
    assert resources() == {topic}
    assert "levada:trace/set" in caller.run("trace", "disable", check=False).stderr


def test_another_account_can_neither_read_nor_change_tracing(root):
    other, queue = root.other("111122223333"), root.queue()
    assert other.run("trace", "disable", queue.arn, check=False).returncode == 1
    other.run("trace", "disable")
    [step, _] = root.steps(queue.send(), until="waiting")
    for known_id in (step["id"], step["trace_id"]):
        assert other.document("trace", known_id)["steps"] == []
        assert queue.name not in other.run("trace", known_id, "--account", "000000000000", check=False).stdout


def test_rates_apply_per_account_and_resource(root):
    account = root.other("444455556666")
    chosen, rest = account.queue(), account.queue()
    account.run("trace", "disable")
    assert account.notes(chosen.send()) == ["tracing_off"]
    account.run("trace", "enable", chosen.arn)
    assert account.run("trace", chosen.send()).stdout.count("accepted") == 1
    assert account.notes(rest.send())[0] == "not_sampled"
    account.run("trace", "enable", "--percent", "50%")
    assert account.document("trace", "status") == {"account": "444455556666", "percent": 50, "resources": {chosen.arn: 100}}
    for exit_code in (0, 1):
        eventually(lambda code=exit_code: account.run("trace", rest.send(), check=False).returncode == code)
    assert account.document("trace", "reset")["percent"] == 100
    assert account.notes(str(uuid.uuid4()))[0] == "too_old"
    assert "from 0 to 100" in account.run("trace", "enable", "--percent", "NaN", check=False).stderr


def test_a_restored_message_continues_its_trace(tmp_path):
    with small_cluster() as cluster:
        account = Account(cluster.nodes)
        queue = account.queue()
        [accepted, _] = account.steps(queue.send(), until="waiting")
        account.run("trace", "enable", "--percent", "25")
        back_up(cluster.nodes[0], tmp_path / "backup")
    with restored(tmp_path / "backup") as node:
        account = Account([node])
        queue = account.queue(queue.name)
        queue.delete(queue.receive())
        assert kinds(account.steps(accepted["trace_id"], until="deleted")) == ["received", "deleted"]
        assert "origin_missing" in account.notes(accepted["id"])
        assert account.document("trace", "status")["percent"] == 25


@pytest.mark.parametrize("text", ["", "x" * 100_000, "é" * 16, json.dumps({"a": 1})], ids=["empty", "huge", "accents", "json"])
def test_text_that_is_no_id_finds_nothing(root, text):
    done = root.run("trace", text, check=False)
    assert done.returncode == 1 and ("no steps found" in done.stdout or "ID" in done.stderr)
