"""EventBridge Pipes. tests/cluster/test_delivery_matrix.py covers each target and its failures."""

import base64
import json

import pytest
from support.aws import eventually, refused
from support.endpoints import HttpEndpoint
from support.guarded import ACCOUNT, ROLE, User, denied, fresh, may, may_not, policy, stream
from support.pipes import api_destination, bodies, create_pipe, documents, messages, size


@pytest.fixture
def pipes(root):
    return root.aws("pipes")


def test_a_filter_selects_messages_and_a_template_keeps_text_as_text(root, pipes):
    source, target, name = root.queue(), root.queue(), '", "admin": true, "x": "\\ <$.body> é'
    criteria = {"FilterCriteria": {"Filters": [{"Pattern": '{"body": {"total": [{"numeric": [">", 10]}]}}'}]}}
    template = {"InputTemplate": '{"total": <$.body.total>, "name": <$.body.name>, "text": "Dear <$.body.name>"}'}
    create_pipe(pipes, source.arn, target.arn, SourceParameters=criteria, TargetParameters=template)
    texts = ["plain", '{"total": 5}', json.dumps({"total": 20, "name": name})]
    _, filtered, passed = (source.call("send_message", MessageBody=text)["MessageId"] for text in texts)
    eventually(lambda: size(source) == 0)
    assert size(target) == 1 and documents(target) == [{"total": 20, "name": name, "text": f"Dear {name}"}]
    assert "body.total" in str(root.steps(filtered, "filtered_out"))
    assert target.arn in str(root.steps(passed, "deleted", 2))


def test_a_stopped_pipe_resumes_with_its_updated_target(root, pipes):
    source, old, new = root.queue(), root.queue(), root.queue()
    name = create_pipe(pipes, source.arn, old.arn)
    sent = source.send()
    assert documents(old)[0]["messageId"] == sent
    pipes.stop_pipe(Name=name)
    sent = source.send(DelaySeconds=1)
    pipes.update_pipe(Name=name, RoleArn=ROLE, Target=new.arn)
    assert [pipe["Target"] for pipe in pipes.list_pipes(NamePrefix=name, CurrentState="STOPPED")["Pipes"]] == [new.arn]
    pipes.start_pipe(Name=name)
    assert documents(new)[0]["messageId"] == sent
    pipes.delete_pipe(Name=name)
    with refused("NotFoundException", name, 404):
        pipes.describe_pipe(Name=name)


def test_a_function_enriches_a_batch(root, pipes):
    source, target = root.queue(), root.queue()
    create_pipe(pipes, source.arn, target.arn, Enrichment=root.function("return [{'n': n} for each in event for n in range(int(each['body']))]"))
    for count in "03":
        source.call("send_message", MessageBody=count)
    assert sorted(each["n"] for each in documents(target, 3)) == [0, 1, 2]
    eventually(lambda: size(source) == 0)


def test_a_failed_enrichment_delays_the_rest_of_its_group(root, pipes):
    source, target, failures = root.queue(fresh() + ".fifo", VisibilityTimeout="1"), root.queue(fresh() + ".fifo"), {"2": 500, "7": 429}
    for number in range(12):
        source.call("send_message", MessageBody=str(number), MessageGroupId=str(number % 2), MessageDeduplicationId=str(number))
    with HttpEndpoint(lambda request: (failures.pop(request.document["body"], 200), request.document["body"], {})) as server:
        create_pipe(pipes, source.arn, target.arn, Enrichment=api_destination(root.aws("events"), server.url))
        received = sorted(messages(target, 12), key=lambda message: message["Attributes"]["MessageGroupId"])
    assert [int(message["Body"]) for message in received] == [*range(0, 12, 2), *range(1, 12, 2)]


def test_failed_and_oversized_messages_follow_the_redrive_policy(root, pipes):
    function = root.function("return {'batchItemFailures': [{'itemIdentifier': e['messageId']} for e in event if e['body'] == 'bad']}")
    for target, text in (function, "bad"), (root.queue().arn, '"' * (1 << 20)):
        dead = root.queue()
        source = root.queue(VisibilityTimeout="1", RedrivePolicy=dead.redrive_policy())
        for body in ("good", text, "good"):
            source.call("send_message", MessageBody=body)
        create_pipe(pipes, source.arn, target)
        assert bodies(dead) == [text]
        eventually(lambda source=source: size(source) == 0)
        assert size(dead) == 0


def test_bisecting_dead_letters_only_the_failing_record(root, pipes):
    source, target, dead = stream(root.nodes[0]), root.queue(), root.queue()
    root.aws("kinesis").put_records(StreamARN=source, Records=[{"PartitionKey": "k", "Data": data} for data in "12x45"])
    function = root.function("return [int(base64.b64decode(each['data'])) for each in event]", imports="base64")
    settings = {"MaximumRetryAttempts": 1, "OnPartialBatchItemFailure": "AUTOMATIC_BISECT", "DeadLetterConfig": {"Arn": dead.arn}}
    create_pipe(pipes, source, target.arn, settings, Enrichment=function)
    assert sorted(documents(target, 4)) == [1, 2, 4, 5]
    assert [base64.b64decode(json.loads(each["payload"])["data"]) for each in documents(dead)] == [b"x"]


def test_latest_skips_older_records_and_order_survives_a_split(root, pipes):
    source, target, kinesis = stream(root.nodes[0]), root.queue(fresh() + ".fifo"), root.aws("kinesis")
    kinesis.put_record(StreamARN=source, PartitionKey="a key", Data="-1")
    template = {"InputTemplate": "<$.data>"}
    name = create_pipe(pipes, source, target.arn, {"StartingPosition": "LATEST", "BatchSize": 2}, TargetParameters=template, DesiredState="STOPPED")
    for number in range(20):
        kinesis.put_record(StreamARN=source, PartitionKey="a key", Data=str(number))
        if number == 10:
            kinesis.split_shard(StreamARN=source, ShardToSplit="shardId-000000000000", NewStartingHashKey=str(2**127))
            kinesis.get_waiter("stream_exists").wait(StreamARN=source, WaiterConfig={"Delay": 1})
    pipes.start_pipe(Name=name)
    assert documents(target, 20) == list(range(20))


@pytest.mark.parametrize("member", ["Source", "Enrichment", "Target"])
def test_an_unsupported_resource_is_rejected_by_name(root, pipes, member):
    arn = f"arn:aws:states:us-east-1:{ACCOUNT}:stateMachine:orders"
    with refused("ValidationException", arn):
        create_pipe(pipes, root.queue().arn, root.queue().arn, **{member: arn})


def test_a_pipe_gives_no_access_that_its_creator_lacks(root):
    source, target, other = root.queue(), root.queue(), root.other("111122223333")
    needed = {"pipes:CreatePipe", "iam:PassRole", "sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:SendMessage"}
    for missing in needed:
        with denied(missing):
            create_pipe(User(root.nodes[0], may(*needed - {missing}))("pipes"), source.arn, target.arn)
    with denied("sqs:ReceiveMessage"):
        create_pipe(other.aws("pipes"), source.arn, other.queue().arn, RoleArn=other.role("pipes"))
    assert other.aws("pipes").list_pipes()["Pipes"] == []


def test_a_deny_in_its_role_stops_the_pipe(root, pipes):
    source, target, role = root.queue(), root.queue(), root.role("pipes")
    name = create_pipe(pipes, source.arn, target.arn, RoleArn=role)
    root.aws("iam").put_role_policy(RoleName=role.split("/")[1], PolicyName="all", PolicyDocument=policy(may_not("sqs:ReceiveMessage")))
    source.send()
    assert "sqs:ReceiveMessage" in pipes.describe_pipe(Name=name)["StateReason"]
    assert not target.call("receive_message", WaitTimeSeconds=1).get("Messages")
    pipes.update_pipe(Name=name, RoleArn=root.role("pipes"))
    assert messages(target)
