"""A route acts as its stored role, in the target's region, and a deleted role grants nothing new."""

import json

import pytest
from support.aws import eventually, refused
from support.events import Rule
from support.guarded import ACCOUNT, User, denied, fresh, may, may_not, policy, stream
from support.pipes import create_pipe, messages, schedule, size
from support.shop import admin

IAM = f"arn:aws:iam::{ACCOUNT}"


def trust(*services):
    principal = {"Service": [f"{service}.amazonaws.com" for service in services]}
    return policy({"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"})


class Role:
    def __init__(self, root):
        self.iam, self.name = root.aws("iam"), fresh()
        self.arn = f"{IAM}:role/team/{self.name}"
        self.create()

    def create(self):
        members = {"Path": "/team/", "Tags": [{"Key": "team", "Value": "a"}], "AssumeRolePolicyDocument": trust("events", "pipes", "lambda")}
        self.id = self.iam.create_role(RoleName=self.name, **members)["Role"]["RoleId"]

    def grant(self, *statements):
        self.iam.put_role_policy(RoleName=self.name, PolicyName="own", PolicyDocument=policy(*statements))

    def delete(self):
        for name in self.iam.list_role_policies(RoleName=self.name)["PolicyNames"]:
            self.iam.delete_role_policy(RoleName=self.name, PolicyName=name)
        self.iam.delete_role(RoleName=self.name)


@pytest.fixture
def role(root):
    return Role(root)


@pytest.fixture(scope="module")
def other(root):
    return root.other("111122223333")


def share(queue, *statements):
    queue.call("set_queue_attributes", Attributes={"Policy": policy(may("sqs:*", Principal={"AWS": ACCOUNT}), *statements)})


def probe(root, target, role_arn):
    """Creates a rule. The result sends an event, and returns whether the target accepted it."""
    dead = root.queue()
    rule = Rule(root.aws("events"), {"Arn": target.arn, "RoleArn": role_arn, "DeadLetterConfig": {"Arn": dead.arn}})

    def delivers():
        accepted, rejected = size(target), size(dead)
        rule.put({})
        eventually(lambda: size(target) + size(dead) > accepted + rejected)
        return size(target) > accepted

    return delivers


@pytest.mark.parametrize("is_foreign", [False, True])
def test_a_deny_applies_to_the_stored_role_even_after_its_deletion(root, other, role, is_foreign):
    target = (other if is_foreign else root).queue()
    share(target)
    delivers = probe(root, target, f"{IAM}:role/x/{role.name.upper()}")
    assert delivers()
    keys = {"aws:PrincipalArn": f"{IAM}:role/team/*", "aws:PrincipalTag/team": "a", "aws:userid": f"{role.id}:*", "aws:PrincipalType": "AssumedRole"}
    denials = [{"Principal": {"AWS": role.arn}}, *({"Principal": "*", "Condition": {"StringLike": {key: value}}} for key, value in keys.items())]
    for change in (lambda: None, role.delete):
        change()
        for denial in denials:
            share(target, may_not("sqs:SendMessage", **denial))
            assert not delivers(), denial
    share(target, may_not("sqs:SendMessage", Principal={"AWS": f"{IAM}:role/unrelated"}))
    assert delivers() != is_foreign


def test_deleting_a_role_does_not_restore_its_trust(root, other, role):
    share(target := other.queue())
    delivers = probe(root, target, role.arn)
    role.iam.update_assume_role_policy(RoleName=role.name, PolicyDocument=trust("pipes"))
    assert not delivers()
    role.delete()
    assert not delivers()
    role.create()
    assert delivers()


def test_deleting_a_role_does_not_lift_its_own_deny(root, role):
    source = root.queue()
    name = create_pipe(pipes := root.aws("pipes"), source.arn, root.queue().arn, RoleArn=role.arn)
    role.grant(may_not("sqs:ReceiveMessage"))
    role.delete()
    assert "does not exist" in pipes.describe_pipe(Name=name)["StateReason"]


@pytest.mark.parametrize("holder", ["queue", "role"])
def test_a_mapping_acts_as_the_role_of_its_function(root, role, holder):
    functions, source = root.aws("lambda"), root.queue()
    function = root.function("pass")
    functions.update_function_configuration(FunctionName=function, Role=f"{IAM}:role/{role.name}")
    if holder == "queue":
        share(source, may_not("sqs:ReceiveMessage", Principal="*", Condition={"StringEquals": {"aws:PrincipalTag/team": "a"}}))
    else:
        role.grant(may_not("sqs:ReceiveMessage"))
    uuid = functions.create_event_source_mapping(FunctionName=function, EventSourceArn=source.arn)["UUID"]
    assert "Access denied" in functions.get_event_source_mapping(UUID=uuid).get("LastProcessingResult", "")


def test_a_delivery_stream_reads_its_source_as_its_role(root, role):
    source, bucket = stream(root.nodes[0]), fresh()
    root.aws("s3").create_bucket(Bucket=bucket)
    role.grant(may_not("kinesis:GetRecords"))
    root.aws("firehose").create_delivery_stream(
        DeliveryStreamName=fresh(),
        DeliveryStreamType="KinesisStreamAsSource",
        KinesisStreamSourceConfiguration={"KinesisStreamARN": source, "RoleARN": role.arn},
        S3DestinationConfiguration={"RoleARN": role.arn, "BucketARN": f"arn:aws:s3:::{bucket}"},
    )
    eventually(lambda: f"denies kinesis:GetRecords on {source}" in json.dumps(root.document("doctor")))


def test_a_creator_is_checked_in_the_region_of_the_source_and_of_the_target(root, role):
    user = User(root.nodes[0], may("*"), may_not("*", Condition={"StringEquals": {"aws:RequestedRegion": "eu-west-1"}}))
    near, far = root.queue(), root.queue(region="eu-west-1")
    with denied("sqs:ReceiveMessage"):
        create_pipe(user("pipes"), far.arn, near.arn, RoleArn=role.arn)
    with denied("sqs:SendMessage"):
        user("scheduler").create_schedule(**schedule(far.arn, RoleArn=role.arn))
    with denied("sqs:SendMessage"):
        user("sns").subscribe(TopicArn=root.topic(near.arn), Protocol="sqs", Endpoint=far.arn)
    create_pipe(user("pipes"), near.arn, root.queue().arn, RoleArn=role.arn)


def test_a_role_that_aws_would_reject_works_with_a_note(root, role):
    source, piped, scheduled, untrusted = (root.queue() for _ in range(4))
    absent = f"{IAM}:role/absent"
    role.grant(may("sqs:SendMessage"))
    create_pipe(root.aws("pipes"), source.arn, piped.arn, RoleArn=role.arn)
    for arn, queue in ((absent, scheduled), (role.arn, untrusted)):
        root.aws("scheduler").create_schedule(**schedule(queue.arn, "rate(1 hour)", RoleArn=arn))
    source.send()
    assert messages(piped) and messages(scheduled)
    needs = (f"{role.arn} to allow sqs:ReceiveMessage", f"{role.arn} to trust scheduler.amazonaws.com", f"{absent} to exist")

    def notes():
        graphs = (admin(root.nodes[0], "topology/graph", focus=queue.arn)[1]["graph"] for queue in (piped, scheduled, untrusted))
        return " ".join(edge.get("note") or "" for graph in graphs for edge in graph["edges"])

    eventually(lambda: all(f"AWS would need the role {need}" in notes() for need in needs))
    assert "AWS would need the role" in json.dumps(root.document("doctor"))


@pytest.mark.parametrize("resource", ["logs:us-east-1:{}:log-group:arn:aws:logs:us-east-1:{}:log-group:a", "sqs:us-east-1-functions:{}:f", "kinesis:us-east-1:{}:a"])
def test_a_rule_rejects_an_arn_that_names_no_target(root, resource):
    with refused("ValidationException"):
        Rule(root.aws("events"), "arn:aws:" + resource.format(ACCOUNT, ACCOUNT))
