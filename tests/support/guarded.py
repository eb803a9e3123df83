"""A node whose callers must prove who they are, and things to ask it about."""

import json
import uuid
from contextlib import contextmanager

import pytest
from botocore.exceptions import ClientError
from support.keys import ROOT, client, new_user
from support.kinesis import wait_active
from support.nodes import Cluster

ACCOUNT = "000000000000"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/app"
BUCKET = {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::logs"}
KEYS = {"AWS_ACCESS_KEY_ID": ROOT[0], "AWS_SECRET_ACCESS_KEY": ROOT[1]}


def guarded_cluster(**environment):
    """One node that has not started. Its buckets are at its own address, so that nothing leaves the machine."""
    cluster = Cluster(1)
    node = cluster.nodes[0]
    node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    node.environment |= {"LEVADA_S3_ENDPOINT": node.endpoint, "LEVADA_S3_ACCESS_KEY": "none", "LEVADA_S3_SECRET_KEY": "none"}
    node.environment |= environment
    return cluster


def fresh():
    """A name that nothing has."""
    return f"n-{uuid.uuid4().hex[:12]}"


def may(*actions, on="*", **more):
    """A statement that allows."""
    return {"Effect": "Allow", "Action": list(actions), "Resource": on, **more}


def may_not(*actions, on="*", **more):
    """A statement that denies."""
    return may(*actions, on=on, **more) | {"Effect": "Deny"}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


class User:
    """A new user with these statements; called with a service, her client."""

    def __init__(self, node, *statements):
        self.node, self.iam = node, client(node, "iam")
        self.name, self.key = new_user(self.iam)
        self.arn = f"arn:aws:iam::{ACCOUNT}:user/{self.name}"
        if statements:
            self.grant(*statements)

    def grant(self, *statements):
        self.iam.put_user_policy(UserName=self.name, PolicyName=fresh(), PolicyDocument=policy(*statements))

    def __call__(self, service):
        return client(self.node, service, self.key)


@contextmanager
def denied(words):
    """The block's one call must be refused with these words, whatever its service calls that."""
    with pytest.raises(ClientError) as caught:
        yield
    said = caught.value.response["Error"]
    assert said["Code"] in ("AccessDenied", "AccessDeniedException", "AuthorizationError") and words in said["Message"], said


def queue(node, tags=None, **attributes):
    """A new queue's URL and ARN."""
    name = fresh()
    url = client(node, "sqs").create_queue(QueueName=name, Attributes=attributes, tags=tags or {})["QueueUrl"]
    return url, f"arn:aws:sqs:us-east-1:{ACCOUNT}:{name}"


def topic(node, **more):
    """A new topic's ARN."""
    return client(node, "sns").create_topic(Name=fresh(), **more)["TopicArn"]


def stream(node, **more):
    """A new stream's ARN."""
    name, kinesis = fresh(), client(node, "kinesis")
    kinesis.create_stream(StreamName=name, **(more if "StreamModeDetails" in more else {"ShardCount": 1, **more}))
    wait_active(kinesis, name)
    return f"arn:aws:kinesis:us-east-1:{ACCOUNT}:stream/{name}"


def table(**more):
    """What makes a table."""
    return {
        "TableName": fresh(),
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "BillingMode": "PAY_PER_REQUEST",
        **more,
    }


def adding(caller, **members):
    """The client sends these members with each request, which its action does not have."""

    def add(params, **_):
        body = params["body"]
        params["body"] = body | members if isinstance(body, dict) else json.dumps(json.loads(body) | members).encode()

    caller.meta.events.register("before-call.*.*", add)
    return caller
