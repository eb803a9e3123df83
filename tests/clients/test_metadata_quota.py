"""Every resource definition counts against its account's metadata_bytes quota."""

import functools
import json
import urllib.request

import pytest
from botocore.exceptions import ClientError
from support.aws import arn_of, eventually, receive_one, refused
from support.costly import fill, put_large_rule
from support.guarded import ACCOUNT, fresh, may_not, policy
from support.keys import new_user
from support.models.largest import create, creating_actions, largest_request
from support.models.service import SERVICES, Resources, load_service
from support.nodes import Cluster, free_ports
from support.operate import levada
from support.quotas import Tenant

# These are stored in tables, and count as data.
STORED_BYTES = {"CreatePlatformApplication", "CreatePlatformEndpoint", "CreateSchedule"}
# A fixed limit applies to their number in an account.
COUNTED = {"CreateAccountAlias", "CreateChangeSet", "CreateLogStream", "CreateStack"}


def quotas(node, **limits):
    """Sets limits of the default account, and returns its quotas. It is faster than the CLI."""
    body = json.dumps({"account": ACCOUNT, "limits": limits}).encode()
    with urllib.request.urlopen(urllib.request.Request(f"{node.endpoint}/_levada/quotas/set", body, {"Content-Type": "application/json"})) as response:
        return json.load(response)["accounts"][0]["quotas"]


@pytest.mark.parametrize("name", [name for name in SERVICES if set(creating_actions(load_service(name))) - COUNTED])
def test_each_kind_of_resource_is_charged_until_it_is_refused(name):
    service, cluster = load_service(name), Cluster(1)
    [node] = cluster.nodes
    node.environment |= service.examples.get("environment", {})
    new_resources = functools.partial(Resources, node.endpoint, f"127.0.0.1:{free_ports(1)[0]}")

    def check(action, quota):
        request, resources = largest_request(service, action, new_resources), new_resources()
        resolved = resources.resolve(service, request)
        before = quotas(node)[quota]["usage"]
        resources.send(service, action, resolved)
        after = quotas(node)[quota]["usage"]
        print(f"{action}: a request of {len(str(resolved))} bytes is charged {after - before}")
        assert after > before, action
        quotas(node, **{quota: after + 3 * (after - before)})
        if name == "iam":
            # Uses up most of the reserve, which would take thousands of small requests.
            large = largest_request(service, "CreateUser", new_resources)
            fill(lambda _: create(new_resources(), service, "CreateUser", large), 100)
        fill(lambda _: create(new_resources(), service, action, request), 200, quota)
        quotas(node, **{quota: None})

    with cluster:
        for action in sorted(set(creating_actions(service)) - COUNTED):
            check(action, "stored_bytes" if action in STORED_BYTES else "metadata_bytes")
        usage = quotas(node)["metadata_bytes"]["usage"]
        node.stop()
        node.start()
        assert quotas(node)["metadata_bytes"]["usage"] == pytest.approx(usage, rel=0.01)


@pytest.fixture(scope="module")
def quota_node():
    with Cluster(1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def tenant(quota_node):
    return Tenant(quota_node)


def test_the_quota_has_a_default_and_spans_regions(tenant):
    assert tenant.status("metadata_bytes") == {"limit": 384 << 20, "usage": 0, "overridden": False, "throttled": False}
    tenant.limit(metadata_bytes="100kB")
    assert fill(lambda number: tenant("s3", region=f"invented-{number % 3}").create_bucket(Bucket=fresh()), 100) > 10
    assert 90_000 < tenant.status("metadata_bytes")["usage"] <= 100_000
    with refused("OverLimit", f"levada quotas set {tenant.account} --metadata-bytes", 403):
        tenant("sqs").create_queue(QueueName="q", tags={"k": "v" * 256})
    assert f"{tenant.account} --metadata-bytes" in levada("doctor", endpoint=tenant.node.endpoint, check=False).stdout
    assert f'levada_quota_throttled_total{{account="{tenant.account}",quota="metadata_bytes"}} 2' in tenant.node.text("/metrics")
    Tenant(tenant.node)("sqs").create_queue(QueueName="q")
    levada("quotas", "unset", tenant.account, "--metadata-bytes", endpoint=tenant.node.endpoint)
    tenant("sqs").create_queue(QueueName="q")


def test_a_full_account_can_operate_revoke_and_delete(tenant):
    sqs, events, iam, kinesis, sns = map(tenant, ["sqs", "events", "iam", "kinesis", "sns"])
    url = sqs.create_queue(QueueName="q", tags={"k": "v"})["QueueUrl"]
    arn, topic = arn_of(sqs, url), sns.create_topic(Name="t")["TopicArn"]
    sns.subscribe(TopicArn=topic, Protocol="sms", Endpoint="+15555550100")
    kinesis.create_stream(StreamName="s", ShardCount=2)
    put_large_rule(events, "large", arn)
    events.put_rule(Name="failing", EventPattern='{"source": ["failing"]}')
    events.put_targets(Rule="failing", Targets=[{"Id": "0", "Arn": f"{arn}-missing", "DeadLetterConfig": {"Arn": arn}}])
    user, (key, _) = new_user(iam)
    tenant.limit(metadata_bytes=1)

    with refused("LimitExceededException", "metadata_bytes"):
        put_large_rule(events, "failing", arn)
    assert sqs.create_queue(QueueName="q")["QueueUrl"] == url
    # A concurrent deletion could free the name.
    with refused("OverLimit", "metadata_bytes", 403):
        sqs.create_queue(QueueName="q", tags={str(number): "v" * 256 for number in range(50)})
    # The failed delivery needs a new internal queue.
    events.put_events(Entries=[{"Source": "failing", "DetailType": "t", "Detail": "{}"}])
    assert json.loads(receive_one(sqs, url, 20)["Body"])["source"] == "failing"

    with pytest.raises(ClientError, match="metadata_bytes"):
        iam.create_user(UserName="new")
    iam.put_user_policy(UserName=user, PolicyName="deny", PolicyDocument=policy(may_not("*")))
    iam.update_access_key(UserName=user, AccessKeyId=key, Status="Inactive")
    iam.delete_access_key(UserName=user, AccessKeyId=key)
    iam.delete_user_policy(UserName=user, PolicyName="deny")
    iam.delete_user(UserName=user)
    for rule in ("large", "failing"):
        events.disable_rule(Name=rule)
        events.remove_targets(Rule=rule, Ids=list("01234"))
        events.delete_rule(Name=rule)
    sqs.untag_queue(QueueUrl=url, TagKeys=["k"])
    sqs.delete_queue(QueueUrl=url)
    sns.delete_topic(TopicArn=topic)
    kinesis.delete_stream(StreamName="s")
    eventually(lambda: tenant.status("metadata_bytes")["usage"] == 0)


def test_a_stack_in_a_full_account_rolls_back_with_the_reason(tenant):
    tenant.limit(metadata_bytes="20kB")
    stacks = tenant("cloudformation")
    stacks.create_stack(StackName="s", TemplateBody=json.dumps({"Resources": {f"Q{n}": {"Type": "AWS::SQS::Queue"} for n in range(20)}}))
    eventually(lambda: stacks.describe_stacks(StackName="s")["Stacks"][0]["StackStatus"] == "ROLLBACK_COMPLETE")
    assert "metadata_bytes" in str(stacks.describe_stack_events(StackName="s")["StackEvents"])
    assert tenant.status("metadata_bytes")["usage"] == 0
