"""Tags in conditions, and the permission that tags take when something is made."""

import json

import pytest
from support.functions import wanted
from support.guarded import ACCOUNT, BUCKET, KEYS, ROLE, User, denied, fresh, guarded_cluster, may, may_not, queue, table
from support.keys import client
from support.kinesis import wait_active
from support.operate import levada

ALARM = {"Namespace": "shop", "MetricName": "m", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1, "Threshold": 1}


@pytest.fixture(scope="module")
def node():
    with guarded_cluster() as cluster:
        yield cluster.nodes[0]


def pairs(tags, key="Key", value="Value"):
    return [{key: name, value: text} for name, text in tags.items()]


def arn(service, name):
    return f"arn:aws:{service}:us-east-1:{ACCOUNT}:{name}"


def make_stream(by, name, tags):
    by.create_stream(StreamName=name, ShardCount=1, Tags=tags)


# Of each service: the permission to tag, what makes something with tags, and a use of that.
THINGS = {
    "sqs": ("sqs:tagqueue", lambda by, n, t: by.create_queue(QueueName=n, tags=t), lambda by, n: by.get_queue_url(QueueName=n)),
    "sns": ("SNS:TagResource", lambda by, n, t: by.create_topic(Name=n, Tags=pairs(t)), lambda by, n: by.publish(TopicArn=arn("sns", n), Message="x")),
    "kinesis": ("kinesis:AddTagsToStream", make_stream, lambda by, n: by.describe_stream_summary(StreamName=n)),
    "dynamodb": ("dynamodb:TagResource", lambda by, n, t: by.create_table(**table(TableName=n, Tags=pairs(t))), lambda by, n: by.scan(TableName=n)),
    "lambda": ("lambda:TagResource", lambda by, n, t: by.create_function(**wanted(n, Tags=t)), lambda by, n: by.get_function(FunctionName=n)),
    "firehose": (
        "firehose:TagDeliveryStream",
        lambda by, n, t: by.create_delivery_stream(DeliveryStreamName=n, S3DestinationConfiguration=BUCKET, Tags=pairs(t)),
        lambda by, n: by.describe_delivery_stream(DeliveryStreamName=n),
    ),
    "kinesisvideo": ("kinesisvideo:TagStream", lambda by, n, t: by.create_stream(StreamName=n, Tags=t), lambda by, n: by.describe_stream(StreamName=n)),
    "kinesisanalyticsv2": (
        "kinesisanalytics:TagResource",
        lambda by, n, t: by.create_application(ApplicationName=n, RuntimeEnvironment="FLINK-1_20", ServiceExecutionRole=ROLE, Tags=pairs(t)),
        lambda by, n: by.describe_application(ApplicationName=n),
    ),
    "cloudwatch": (
        "cloudwatch:TagResource",
        lambda by, n, t: by.put_metric_alarm(AlarmName=n, ComparisonOperator="GreaterThanThreshold", Tags=pairs(t), **ALARM),
        lambda by, n: by.disable_alarm_actions(AlarmNames=[n]),
    ),
    "iam": ("iam:TagUser", lambda by, n, t: by.create_user(UserName=n, Tags=pairs(t)), lambda by, n: by.get_user(UserName=n)),
}


@pytest.mark.parametrize("service", THINGS)
def test_a_deny_by_tag_matches(node, service):
    tag, make, use = THINGS[service]
    secret = {f"aws:{key}/class": "secret" for key in ("ResourceTag", "RequestTag")}
    hers = User(node, may("*"), *(may_not("*", Condition={"StringEquals": {key: value}}) for key, value in secret.items()))(service)
    kept, free = fresh(), fresh()
    make(client(node, service), kept, {"class": "secret"})
    make(hers, free, {"class": "public"})
    use(hers, free)
    with denied("explicit deny"):
        use(hers, kept)
    with denied("explicit deny"):
        make(hers, fresh(), {"class": "secret"})
    with denied(tag):
        make(User(node, may("*"), may_not(tag))(service), fresh(), {"class": "public"})


def test_a_new_key_takes_the_permission_to_tag(node):
    hers = User(node, may("kms:CreateKey"))("kms")
    hers.create_key()
    with denied("kms:TagResource"):
        hers.create_key(Tags=pairs({"class": "public"}, "TagKey", "TagValue"))


def test_tag_keys_guard_a_tag_by_every_way(node):
    ada = User(node, may("*"), may_not("*", Condition={"ForAnyValue:StringEquals": {"aws:TagKeys": "class"}}))
    name = fresh()
    for service in ("sqs", "sns", "kinesis"):
        THINGS[service][1](client(node, service), name, {"class": "secret"})
    wait_active(client(node, "kinesis"), name)
    sqs, sns, kinesis, tagging = (ada(service) for service in ("sqs", "sns", "kinesis", "resourcegroupstaggingapi"))
    url = sqs.get_queue_url(QueueName=name)["QueueUrl"]
    for change in [
        lambda key: sqs.tag_queue(QueueUrl=url, Tags={key: "x"}),
        lambda key: sqs.untag_queue(QueueUrl=url, TagKeys=[key]),
        lambda key: sns.tag_resource(ResourceArn=arn("sns", name), Tags=pairs({key: "x"})),
        lambda key: sns.untag_resource(ResourceArn=arn("sns", name), TagKeys=[key]),
        lambda key: kinesis.add_tags_to_stream(StreamName=name, Tags={key: "x"}),
        lambda key: kinesis.untag_resource(ResourceARN=arn("kinesis", f"stream/{name}"), TagKeys=[key]),
        lambda key: tagging.untag_resources(ResourceARNList=[arn("sqs", name)], TagKeys=[key]),
    ]:
        change("colour")
        with denied("explicit deny"):
            change("class")


def test_an_explanation_sees_tags(node):
    ada = User(node, may("sqs:*", Condition={"StringEquals": {"aws:ResourceTag/team": "red"}}))
    for team in ("red", "blue"):
        words = ("iam", "explain", ada.name, "sqs:SendMessage", queue(node, tags={"team": team})[1], "--json")
        assert json.loads(levada(*words, endpoint=node.endpoint, environment=KEYS).stdout)["is_allowed"] == (team == "red")
