"""A cluster in which callers must prove who they are: keys, users, groups, roles, and what their policies allow."""

import base64
import json
import urllib.request
import uuid

import pytest
from botocore.auth import SigV4Auth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError
from support import boto
from support.aws import receive_one, refused
from support.keys import ROOT, allow, client, new_user
from support.nodes import Cluster
from support import operate
from support.operate import levada
from support.video import Camera, clients, cluster, header

KEYS = {"AWS_ACCESS_KEY_ID": ROOT[0], "AWS_SECRET_ACCESS_KEY": ROOT[1]}
ACCOUNT = "000000000000"
DENIED = {"AccessDenied", "AccessDeniedException", "AuthorizationError"}


@pytest.fixture(scope="module")
def nodes():
    """Three nodes with one root key: what is changed by one of them holds at all."""
    cluster = Cluster(3, partitions=6)
    for node in cluster.nodes:
        node.environment |= {
            "LEVADA_AUTH": "enforce",
            "LEVADA_ROOT_ACCESS_KEY": ROOT[0],
            "LEVADA_ROOT_SECRET_KEY": ROOT[1],
            "LEVADA_AUDIT_FILE": str(node.directory / "audit.jsonl"),
            "LEVADA_ENCRYPTION_DISK": "true",
        }
    with cluster:
        yield cluster


@pytest.fixture
def iam(nodes):
    return client(nodes.nodes[0], "iam")


@pytest.fixture
def ada(iam):
    return new_user(iam)


@pytest.fixture
def queue(nodes):
    """A queue of the root's: its URL and ARN."""
    name = f"q-{uuid.uuid4().hex[:12]}"
    url = client(nodes.nodes[0], "sqs").create_queue(QueueName=name)["QueueUrl"]
    return url, f"arn:aws:sqs:us-east-1:{ACCOUNT}:{name}"


def test_who_has_no_key_gets_nothing(nodes, queue):
    node, url = nodes.nodes[0], queue[0]
    form = b"Action=ListQueues&Version=2012-11-05"
    with pytest.raises(urllib.error.HTTPError) as caught:
        urllib.request.urlopen(node.endpoint, data=form, timeout=10)
    answer = caught.value.read().decode()
    assert (caught.value.code, "MissingAuthenticationToken" in answer) == (403, True), answer
    assert caught.value.headers["Date"], "clients set their clocks by it"
    with refused("InvalidClientTokenId", "The security token included in the request is invalid.", 403):
        client(node, "sqs", ("AKIANOBODYNOBODYNOBO", "x" * 40)).send_message(QueueUrl=url, MessageBody="x")
    with refused("SignatureDoesNotMatch", "The Canonical String for this request should have been", 403):
        client(node, "sqs", (ROOT[0], "x" * 40)).send_message(QueueUrl=url, MessageBody="x")
    with refused("UnrecognizedClientException", None, 400):
        client(node, "kinesis", ("AKIANOBODYNOBODYNOBO", "x" * 40)).list_streams()


def signed(node, time, body=b"Action=ListQueues&Version=2012-11-05", signer=SigV4Auth, service="sqs", **more):
    """A request that was signed at some time, as (status, text)."""
    request = AWSRequest("POST", node.endpoint + "/", data=body, headers={"Content-Type": "application/x-www-form-urlencoded"})
    auth = signer(Credentials(*ROOT), service, "us-east-1", **more)
    auth.add_auth(request)
    if time:
        # The same by hand, as the signer takes the time of this machine.
        request.headers.replace_header("X-Amz-Date", time)
    sent = urllib.request.Request(request.url, data=body, headers=dict(request.headers.items()))
    try:
        with urllib.request.urlopen(sent, timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def test_a_signature_is_of_its_time_its_service_and_its_body(nodes):
    node = nodes.nodes[0]
    assert signed(node, None)[0] == 200
    status, text = signed(node, "20200101T000000Z")
    assert status == 403 and "Signature expired: 20200101T000000Z is now earlier than" in text, text
    status, text = signed(node, "20990101T000000Z")
    assert status == 403 and "Signature not yet current" in text, text
    status, text = signed(node, None, body=b"Action=ListUsers&Version=2010-05-08")
    assert status == 403 and "Credential should be scoped to correct service: 'iam'" in text, text


def test_a_signed_url_is_good_for_what_it_says(nodes, queue):
    node, url = nodes.nodes[0], queue[0]
    request = AWSRequest("GET", f"{url}?Action=SendMessage&MessageBody=by+a+link&Version=2012-11-05")
    SigV4QueryAuth(Credentials(*ROOT), "sqs", "us-east-1", expires=60).add_auth(request)
    with urllib.request.urlopen(request.url, timeout=10) as answer:
        assert answer.status == 200
    assert receive_one(client(node, "sqs"), url)["Body"] == "by a link"
    with pytest.raises(urllib.error.HTTPError) as caught:
        urllib.request.urlopen(request.url.replace("by%20a%20link", "another"), timeout=10)
    assert caught.value.code == 403


def test_a_user_may_what_its_policies_allow(nodes, iam, ada, queue):
    (name, key), (url, arn) = ada, queue
    sqs = client(nodes.nodes[1], "sqs", key)
    why = f"User: arn:aws:iam::{ACCOUNT}:user/{name} is not authorized to perform: sqs:sendmessage on resource: {arn} because no identity-based policy allows the sqs:sendmessage action"
    with refused("AccessDenied", why, 403):
        sqs.send_message(QueueUrl=url, MessageBody="x")
    iam.put_user_policy(UserName=name, PolicyName="send", PolicyDocument=allow("sqs:SendMessage", resource=arn))
    # What one node has answered, every node knows.
    for node in nodes.nodes:
        client(node, "sqs", key).send_message_batch(QueueUrl=url, Entries=[{"Id": "a", "MessageBody": "x"}])
    with refused("AccessDenied", "sqs:receivemessage", 403):
        sqs.receive_message(QueueUrl=url)
    deny = json.loads(allow("sqs:*"))
    deny["Statement"][0]["Effect"] = "Deny"
    iam.put_user_policy(UserName=name, PolicyName="no", PolicyDocument=json.dumps(deny))
    with refused("AccessDenied", "with an explicit deny in an identity-based policy", 403):
        sqs.send_message(QueueUrl=url, MessageBody="x")


def test_who_may_report_in_one_namespace_may_not_in_others(nodes, iam, ada):
    """As AWS's documentation has it for KCL."""
    name, key = ada
    cloudwatch = client(nodes.nodes[0], "cloudwatch", key)
    only = {"StringEquals": {"cloudwatch:namespace": "KCL"}}
    iam.put_user_policy(UserName=name, PolicyName="report", PolicyDocument=allow("cloudwatch:PutMetricData", Condition=only))
    data = [{"MetricName": "m", "Value": 1.0}]
    cloudwatch.put_metric_data(Namespace="KCL", MetricData=data)
    with refused("AccessDenied", "cloudwatch:PutMetricData", 403):
        cloudwatch.put_metric_data(Namespace="other", MetricData=data)
    own = f"arn:aws:cloudwatch:us-east-1:{ACCOUNT}:alarm:own-*"
    iam.put_user_policy(UserName=name, PolicyName="alarms", PolicyDocument=allow("cloudwatch:DeleteAlarms", resource=own))
    cloudwatch.delete_alarms(AlarmNames=["own-1"])
    with refused("AccessDenied", "alarm:others because no identity-based policy allows", 403):
        cloudwatch.delete_alarms(AlarmNames=["own-1", "others"])


def test_groups_managed_policies_and_boundaries(nodes, iam, ada, queue):
    (name, key), (url, arn) = ada, queue
    group = f"g-{uuid.uuid4().hex[:8]}"
    iam.create_group(GroupName=group)
    iam.attach_group_policy(GroupName=group, PolicyArn="arn:aws:iam::aws:policy/AmazonSQSFullAccess")
    iam.add_user_to_group(GroupName=group, UserName=name)
    sqs = client(nodes.nodes[2], "sqs", key)
    sqs.send_message(QueueUrl=url, MessageBody="x")
    policy = iam.create_policy(PolicyName=f"p-{uuid.uuid4().hex[:8]}", PolicyDocument=allow("sqs:ReceiveMessage"))["Policy"]
    iam.put_user_permissions_boundary(UserName=name, PermissionsBoundary=policy["Arn"])
    with refused("AccessDenied", "because no permissions boundary allows the sqs:sendmessage action", 403):
        sqs.send_message(QueueUrl=url, MessageBody="x")
    assert sqs.receive_message(QueueUrl=url)["Messages"]
    with refused("DeleteConflict", "Cannot delete a policy attached to entities.", 409):
        iam.delete_policy(PolicyArn=policy["Arn"])
    iam.create_policy_version(PolicyArn=policy["Arn"], PolicyDocument=allow("sqs:*"), SetAsDefault=True)
    sqs.send_message(QueueUrl=url, MessageBody="x")
    iam.remove_user_from_group(GroupName=group, UserName=name)
    with refused("AccessDenied", None, 403):
        sqs.send_message(QueueUrl=url, MessageBody="x")


def test_a_key_ends_at_once_everywhere(nodes, iam, ada):
    name, key = ada
    for node in nodes.nodes:
        assert client(node, "sts", key).get_caller_identity()["Arn"] == f"arn:aws:iam::{ACCOUNT}:user/{name}"
    iam.update_access_key(UserName=name, AccessKeyId=key[0], Status="Inactive")
    for node in nodes.nodes:
        with refused("InvalidClientTokenId", None, 403):
            client(node, "sts", key).get_caller_identity()
    iam.update_access_key(UserName=name, AccessKeyId=key[0], Status="Active")
    assert client(nodes.nodes[0], "sts", key).get_caller_identity()
    with refused("DeleteConflict", "must delete access keys first", 409):
        iam.delete_user(UserName=name)
    iam.delete_access_key(UserName=name, AccessKeyId=key[0])
    iam.delete_user(UserName=name)
    with refused("NoSuchEntity", f"The user with name {name} cannot be found.", 404):
        iam.get_user(UserName=name)


def test_the_owners_own_deny_counts(nodes, queue):
    url, arn = queue
    sqs = client(nodes.nodes[0], "sqs")
    policy = {"Statement": [{"Effect": "Deny", "Principal": "*", "Action": "sqs:SendMessage", "Resource": arn}]}
    sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": json.dumps(policy)})
    with refused("AccessDenied", "with an explicit deny in a resource-based policy", 403):
        sqs.send_message(QueueUrl=url, MessageBody="x")
    sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": ""})
    sqs.send_message(QueueUrl=url, MessageBody="x")


def test_another_account_polls_a_queue_that_allows_it(nodes, queue):
    url, arn = queue
    friend = json.loads(levada("auth", "root-key", "--account", "444455556666", "--json", endpoint=nodes.nodes[1].endpoint, environment=KEYS).stdout)
    key = (friend["access_key_id"], friend["secret_access_key"])
    theirs = client(nodes.nodes[2], "sqs", key)
    with refused("AccessDenied", "because no resource-based policy allows the sqs:receivemessage action", 403):
        theirs.receive_message(QueueUrl=url)
    statement = {"Effect": "Allow", "Principal": {"AWS": "444455556666"}, "Action": "sqs:ReceiveMessage", "Resource": arn}
    own = client(nodes.nodes[0], "sqs")
    own.set_queue_attributes(QueueUrl=url, Attributes={"Policy": json.dumps({"Statement": [statement]})})
    own.send_message(QueueUrl=url, MessageBody="for a friend")
    assert receive_one(theirs, url)["Body"] == "for a friend"


def test_a_role_is_lent_by_its_trust_policy(nodes, iam, ada, queue):
    (name, key), (url, _) = ada, queue
    role = f"r-{uuid.uuid4().hex[:8]}"
    user = f"arn:aws:iam::{ACCOUNT}:user/{name}"
    trust = {"Statement": [{"Effect": "Allow", "Principal": {"AWS": user}, "Action": "sts:AssumeRole"}]}
    made = iam.create_role(RoleName=role, AssumeRolePolicyDocument=json.dumps(trust))["Role"]
    assert made["AssumeRolePolicyDocument"] == trust
    iam.attach_role_policy(RoleName=role, PolicyArn="arn:aws:iam::aws:policy/AmazonSQSFullAccess")
    sts = client(nodes.nodes[0], "sts", key)
    session = sts.assume_role(RoleArn=made["Arn"], RoleSessionName="night-job")
    assert session["AssumedRoleUser"]["Arn"] == f"arn:aws:sts::{ACCOUNT}:assumed-role/{role}/night-job"
    lent = session["Credentials"]
    temporary = (lent["AccessKeyId"], lent["SecretAccessKey"])
    sqs = client(nodes.nodes[1], "sqs", temporary, lent["SessionToken"])
    sqs.send_message(QueueUrl=url, MessageBody="x")
    with refused("InvalidClientTokenId", None, 403):
        client(nodes.nodes[1], "sqs", temporary).send_message(QueueUrl=url, MessageBody="x")
    with refused("AccessDenied", f"assumed-role/{role}/night-job is not authorized to perform: iam:ListUsers", 403):
        client(nodes.nodes[1], "iam", temporary, lent["SessionToken"]).list_users()
    narrow = sts.assume_role(RoleArn=made["Arn"], RoleSessionName="narrow", Policy=allow("sqs:ReceiveMessage"))["Credentials"]
    with refused("AccessDenied", "because no session policy allows", 403):
        key = (narrow["AccessKeyId"], narrow["SecretAccessKey"])
        client(nodes.nodes[0], "sqs", key, narrow["SessionToken"]).send_message(QueueUrl=url, MessageBody="x")
    other = {"Statement": [{"Effect": "Allow", "Principal": {"AWS": f"{user}-not"}, "Action": "sts:AssumeRole"}]}
    iam.update_assume_role_policy(RoleName=role, PolicyDocument=json.dumps(other))
    with refused("AccessDenied", "is not authorized to perform: sts:AssumeRole", 403):
        sts.assume_role(RoleArn=made["Arn"], RoleSessionName="again")


def test_a_user_gives_away_a_part_of_what_it_may_do(nodes, ada, iam, queue):
    (name, key), (url, arn), node = ada, queue, nodes.nodes[0]
    sts = client(node, "sts", key)
    with refused("AccessDenied", "sts:GetFederationToken on resource: ", 403):
        sts.get_federation_token(Name="partner")
    iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=allow("sts:GetFederationToken", "sqs:*"))

    def given(**more):
        made = sts.get_federation_token(Name="partner", **more)
        assert made["FederatedUser"]["FederatedUserId"] == f"{ACCOUNT}:partner"
        lent = made["Credentials"]
        return (lent["AccessKeyId"], lent["SecretAccessKey"]), lent["SessionToken"]

    nothing, sends = given(), given(Policy=allow("sqs:SendMessage", "iam:ListUsers"))
    partner = f"arn:aws:sts::{ACCOUNT}:federated-user/partner"
    for session in (nothing, sends):
        assert client(node, "sts", *session).get_caller_identity()["Arn"] == partner
        with refused("AccessDenied", "sts:GetFederationToken", 403):
            client(node, "sts", *session).get_federation_token(Name="another")
    client(node, "sqs", *sends).send_message(QueueUrl=url, MessageBody="x")
    with refused("AccessDenied", f"{partner} is not authorized to perform", 403):
        client(node, "sqs", *sends).list_queues()
    with refused("InvalidClientTokenId", "cannot call ListUsers", 403):
        client(node, "iam", *sends).list_users()
    with refused("AccessDenied", None, 403):
        client(node, "sqs", *nothing).send_message(QueueUrl=url, MessageBody="x")


def test_tags_go_on_to_the_next_role(nodes, iam, ada, queue):
    (name, key), (url, _), node = ada, queue, nodes.nodes[0]

    def role(principal):
        trust = {"Statement": [{"Effect": "Allow", "Principal": {"AWS": principal}, "Action": ["sts:AssumeRole", "sts:TagSession"]}]}
        return iam.create_role(RoleName=f"r-{uuid.uuid4().hex[:8]}", AssumeRolePolicyDocument=json.dumps(trust))["Role"]

    def become(role, credentials, **more):
        lent = client(node, "sts", *credentials).assume_role(RoleArn=role["Arn"], RoleSessionName="session", **more)["Credentials"]
        return (lent["AccessKeyId"], lent["SecretAccessKey"]), lent["SessionToken"]

    first = role(f"arn:aws:iam::{ACCOUNT}:user/{name}")
    second = role(first["Arn"])
    of_team = allow("sqs:SendMessage", Condition={"StringEquals": {"aws:PrincipalTag/team": "red"}})
    iam.put_role_policy(RoleName=second["RoleName"], PolicyName="p", PolicyDocument=of_team)
    tags = [{"Key": "team", "Value": "red"}, {"Key": "shift", "Value": "night"}]
    session = become(first, (key,), Tags=tags, TransitiveTagKeys=["team"])
    client(node, "sqs", *become(second, session)).send_message(QueueUrl=url, MessageBody="x")
    with refused("InvalidParameterValue", "conflicts with a transitive tag key from the calling session"):
        become(second, session, Tags=[{"Key": "TEAM", "Value": "blue"}])
    with refused("AccessDenied", None, 403):
        client(node, "sqs", *become(second, become(first, (key,), Tags=tags))).send_message(QueueUrl=url, MessageBody="x")


def test_who_may_operate_a_node(nodes, iam, ada):
    (name, key), node = ada, nodes.nodes[0]
    keys = {"AWS_ACCESS_KEY_ID": key[0], "AWS_SECRET_ACCESS_KEY": key[1]}
    for words in (("auth", "mode"), ("queues", "list")):
        assert "Admin operations require the access key of an authorized user" in operate.refused(*words, endpoint=node.endpoint)
        assert "is not authorized to perform: levada:" in operate.refused(*words, endpoint=node.endpoint, environment=keys)
        # Whoever can read the node's data can operate it.
        levada(*words, endpoint=node.endpoint, environment={"LEVADA_DATA_DIR": str(node.data_dir)})
    assert (node.data_dir / "operator-token").stat().st_mode & 0o077 == 0
    iam.put_user_policy(UserName=name, PolicyName="looks", PolicyDocument=allow("levada:queues/*"))
    levada("queues", "list", endpoint=node.endpoint, environment=keys)
    operate.refused("auth", "mode", endpoint=node.endpoint, environment=keys)
    # The load signs what it sends.
    load = ("bench", "--messages", "20", "--connections", "2")
    assert "not authorized" in operate.refused(*load, endpoint=node.endpoint, environment=keys)
    iam.put_user_policy(UserName=name, PolicyName="loads", PolicyDocument=allow("sqs:*"))
    assert "receive and delete" in levada(*load, endpoint=node.endpoint, environment=keys).stdout


def test_it_is_written_who_did_what(nodes, iam, ada):
    (name, key), node = ada, nodes.nodes[0]
    sqs, own = client(node, "sqs"), client(node, "sqs", key)
    url = sqs.create_queue(QueueName="audited", tags={"secret": "tag"})["QueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody="secret body")
    with pytest.raises(ClientError):
        own.send_message(QueueUrl=url, MessageBody="secret body")
    iam.create_access_key(UserName=name)
    levada("auth", "mode", "enforce", endpoint=node.endpoint, environment=KEYS)
    text = (node.directory / "audit.jsonl").read_text()
    assert "secret" not in text
    records = [json.loads(line) for line in text.splitlines()]
    (made,) = [r for r in records if r["requestParameters"] == {"queueName": "audited"}]
    assert (made["eventSource"], made["eventName"], made["readOnly"]) == ("sqs.amazonaws.com", "CreateQueue", False)
    assert made["userIdentity"]["type"] == "Root" and made["userIdentity"]["accessKeyId"] == ROOT[0]
    assert made["sourceIPAddress"] == "127.0.0.1" and "Boto3" in made["userAgent"] and "errorCode" not in made
    (refused,) = [r for r in records if r["eventName"] == "SendMessage" and r["userIdentity"].get("userName") == name]
    assert refused["errorCode"].startswith("AccessDenied") and name in refused["errorMessage"]
    assert any(r["eventName"] == "CreateAccessKey" and r["requestParameters"] == {"userName": name} for r in records)
    (operated,) = [r for r in records if (r["eventSource"], r["eventName"]) == ("levada", "auth/mode")][-1:]
    assert (operated["userIdentity"]["type"], operated["userIdentity"]["accessKeyId"]) == ("Root", ROOT[0])


def test_what_decided_is_explained(nodes, iam, ada):
    (name, _), node = ada, nodes.nodes[0]
    queue = f"arn:aws:sqs:us-east-1:{ACCOUNT}:explained"

    def explain(who, action, resource=queue):
        words = ("iam", "explain", who, action, resource, "--json")
        answer = json.loads(levada(*words, endpoint=node.endpoint, environment=KEYS).stdout)
        return answer["is_allowed"], answer["why"], {one["policy"]: one["says"] for one in answer["policies"]}

    assert explain(name, "sqs:SendMessage") == (False, "because no identity-based policy allows the sqs:SendMessage action", {})
    iam.put_user_policy(UserName=name, PolicyName="send", PolicyDocument=allow("sqs:SendMessage", resource=queue))
    said = {f"send of user {name}": "allowed by statement 1"}
    assert explain(name, "sqs:SendMessage") == (True, None, said)
    arn = iam.get_user(UserName=name)["User"]["Arn"]
    denial = {"Effect": "Deny", "Principal": {"AWS": arn}, "Action": "sqs:*", "Resource": queue, "Sid": "not-ada"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": denial})
    client(node, "sqs").create_queue(QueueName="explained", Attributes={"Policy": policy})
    is_allowed, why, said = explain(arn, "sqs:SendMessage")
    assert (is_allowed, why) == (False, "with an explicit deny in a resource-based policy")
    assert said["that of the resource"] == "denied by statement 1 (not-ada)"
    assert explain("root", "iam:CreateUser", "*") == (True, None, {})
    # An account that nobody has opened anything to.
    assert explain("arn:aws:iam::444455556666:root", "sqs:SendMessage")[0] is False
    for words, why in ((("nobody", "sqs:SendMessage"), "cannot be found"), (("ada", "SendMessage"), "is not an action"), ((name, "a:b", "x"), "expected an ARN")):
        assert why in operate.refused("iam", "explain", *words, endpoint=node.endpoint, environment=KEYS)


def sample(shape, things, name=""):
    """The least that a request's shape takes, of things that are there."""
    if name in things and isinstance(things[name], dict | list) == (shape.type_name in ("structure", "map", "list")):
        return things[name]
    match shape.type_name:
        case "structure":
            wanted = [name for name in shape.members if name in shape.required_members or name in ("StreamName", "ConsumerARN")]
            return {member: sample(shape.members[member], things, member) for member in wanted}
        case "list":
            return [sample(shape.member, things, name.removesuffix("s"))]
        case "map":
            return {sample(shape.key, things): sample(shape.value, things)}
        case "string":
            return shape.enum[0] if shape.enum else "a" * max(shape.metadata.get("min", 1), 1)
        case "integer" | "long":
            return max(shape.metadata.get("min", 1), 1)
        case "boolean":
            return True
        case "blob":
            return b"x"
        case "timestamp":
            return 0
        case _:
            return 1.0


@pytest.fixture(scope="module")
def things(nodes):
    """Values of members by which requests name something that exists."""
    node = nodes.nodes[0]
    url = client(node, "sqs").create_queue(QueueName="thing")["QueueUrl"]
    topic = client(node, "sns").create_topic(Name="thing")["TopicArn"]
    kinesis = client(node, "kinesis")
    kinesis.create_stream(StreamName="thing", ShardCount=1)
    kinesis.get_waiter("stream_exists").wait(StreamName="thing", WaiterConfig={"Delay": 1})
    stream = kinesis.describe_stream_summary(StreamName="thing")["StreamDescriptionSummary"]["StreamARN"]
    iterator = kinesis.get_shard_iterator(StreamName="thing", ShardId="shardId-000000000000", ShardIteratorType="LATEST")
    consumer = kinesis.register_stream_consumer(StreamARN=stream, ConsumerName="thing")["Consumer"]["ConsumerARN"]
    table = {"AttributeName": "k", "KeyType": "HASH"}, {"AttributeName": "k", "AttributeType": "S"}
    client(node, "dynamodb").create_table(
        TableName="thing", KeySchema=[table[0]], AttributeDefinitions=[table[1]], BillingMode="PAY_PER_REQUEST"
    )
    on_demand = kinesis.create_stream(StreamName="thing-2", StreamModeDetails={"StreamMode": "ON_DEMAND"})
    assert on_demand
    kinesis.get_waiter("stream_exists").wait(StreamName="thing-2", WaiterConfig={"Delay": 1})
    reads = [{"StreamARN": stream + "-2"}]
    stream_queue = kinesis.create_queue(QueueName="thing", StreamConfigurationList=reads)["QueueDescription"]["QueueARN"]
    storage = {"BucketARN": "arn:aws:s3:::thing", "ExpectedBucketOwner": ACCOUNT, "CompressionType": "NONE"}
    channel = kinesis.create_channel(
        ChannelName="thing",
        ServiceExecutionRoleARN=f"arn:aws:iam::{ACCOUNT}:role/any",
        StreamConfigurationList=[{"StreamARN": stream + "-2", "RecordConfiguration": {"RecordFormatType": "JSON"}}],
        S3DestinationConfiguration={"StorageConfiguration": storage},
    )
    queue = f"arn:aws:sqs:us-east-1:{ACCOUNT}:thing"
    subscription = client(node, "sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue, ReturnSubscriptionArn=True)
    task = base64.b64encode(json.dumps({"taskId": str(uuid.UUID(int=1)), "sourceArn": queue}).encode()).decode()
    return {
        "sqs": {
            "QueueUrl": url,
            "SourceArn": queue,
            "QueueName": "thing",
            "AWSAccountIds": [ACCOUNT],
            "Actions": ["SendMessage"],
            "TaskHandle": task,
        },
        "sns": {
            "TopicArn": topic,
            "ResourceArn": topic,
            "Protocol": "sqs",
            "Endpoint": queue,
            "SubscriptionArn": subscription["SubscriptionArn"],
            "AWSAccountId": [ACCOUNT],
            "ActionName": ["Publish"],
            "PhoneNumber": "+15550100",
            "OneTimePassword": "123456",
            "DataProtectionPolicy": "",
        },
        "kinesis": {
            "StreamName": "thing",
            "StreamARN": stream,
            "ResourceARN": stream,
            "ConsumerARN": consumer,
            "QueueARN": stream_queue,
            "ChannelARN": channel["ChannelDescription"]["ChannelARN"],
            "ShardIterator": iterator["ShardIterator"],
            "ShardIteratorType": "LATEST",
            "StartingPosition": {"Type": "LATEST"},
            "ShardId": "shardId-000000000000",
            "NewStartingHashKey": "1",
            "RetentionPeriodHours": 48,
            "EncryptionType": "KMS",
            "Policy": allow("kinesis:GetRecords", resource=stream, Principal={"AWS": "111122223333"}),
        },
        "dynamodb": {"TableName": "thing", "Key": {"k": {"S": "a"}}, "Item": {"k": {"S": "a"}}, "PointInTimeRecoveryEnabled": False},
        "cloudwatch": {},
        "events": {"ConnectionArn": f"arn:aws:events:us-east-1:{ACCOUNT}:connection/thing/1"},
        "pipes": {"RoleArn": f"arn:aws:iam::{ACCOUNT}:role/thing", "resourceArn": f"arn:aws:pipes:us-east-1:{ACCOUNT}:pipe/thing"},
        "scheduler": {"RoleArn": f"arn:aws:iam::{ACCOUNT}:role/thing", "ResourceArn": f"arn:aws:scheduler:us-east-1:{ACCOUNT}:schedule-group/thing"},
        "ssm": {},
        "firehose": {"CurrentDeliveryStreamVersionId": "1"},
        "glue": {"ResourceArn": "arn:aws:glue:us-east-1:000000000000:database/thing"},
        "iam": {"VersionId": "v1", "UserName": "ada", "PolicyArn": "arn:aws:iam::aws:policy/IAMFullAccess"},
    }


# What a sample by the members' names does not get right.
BETTER = {
    ("cloudwatch", "GetMetricData"): {"MetricDataQueries": [{"Id": "e", "Expression": "TIME_SERIES(1)"}], "EndTime": 1e9},
    ("cloudwatch", "GetMetricStatistics"): {"StartTime": 0, "EndTime": 60, "Period": 60, "Statistics": ["Sum"]},
    ("cloudwatch", "PutMetricAlarm"): {
        "Namespace": "a",
        "MetricName": "a",
        "Statistic": "Sum",
        "Period": 60,
        "EvaluationPeriods": 1,
        "Threshold": 1,
        "ComparisonOperator": "GreaterThanThreshold",
    },
    ("pipes", "CreatePipe"): {"Target": f"arn:aws:sqs:us-east-1:{ACCOUNT}:thing"},
    ("sns", "Subscribe"): {"Endpoint": f"arn:aws:sqs:us-east-1:{ACCOUNT}:thing"},
    ("dynamodb", "BatchWriteItem"): {"RequestItems": {"thing": [{"PutRequest": {"Item": {"k": {"S": "a"}}}}]}},
    ("dynamodb", "TransactWriteItems"): {"TransactItems": [{"Put": {"TableName": "thing", "Item": {"k": {"S": "a"}}}}]},
    ("kinesis", "UpdateMaxRecordSize"): {"StreamARN": f"arn:aws:kinesis:us-east-1:{ACCOUNT}:stream/thing"},
    ("dynamodb", "UpdateTable"): {"BillingMode": "PAY_PER_REQUEST"},
    ("glue", "CreateTable"): {"TableInput": {"Name": "thing"}},
    ("glue", "UpdateTable"): {"TableInput": {"Name": "thing"}},
    ("sns", "SetTopicAttributes"): {"AttributeName": "DisplayName", "AttributeValue": "x"},
    ("sns", "SetSubscriptionAttributes"): {"AttributeName": "RawMessageDelivery", "AttributeValue": "true"},
}


@pytest.mark.parametrize("service", ["sqs", "sns", "kinesis", "dynamodb", "cloudwatch", "firehose", "events", "pipes", "scheduler", "ssm", "glue", "iam"])
def test_whoever_has_no_permission_can_do_nothing(nodes, ada, things, service):
    """Every action of a service that is here refuses a user without policies, and for that reason."""
    caller = boto.client(service, nodes.nodes[0].endpoint, *ada[1], parameter_validation=False)
    model = caller.meta.service_model
    otherwise, refused_count = [], 0
    for method, operation in caller.meta.method_to_api_mapping.items():
        shape = model.operation_model(operation).input_shape
        request = sample(shape, things[service]) if shape else {}
        try:
            getattr(caller, method)(**request | BETTER.get((service, operation), {}))
            otherwise.append(f"{operation}: let in")
        except ClientError as error:
            code = error.response["Error"]["Code"]
            if code in DENIED:
                refused_count += 1
            elif code not in ("InvalidAction", "UnknownOperationException"):
                otherwise.append(f"{operation}: {code} {error.response['Error']['Message'][:200]}")
    assert otherwise == []
    assert refused_count > 0


def test_report_lets_in_and_says_who_would_not_be(nodes, queue):
    node = nodes.nodes[0]
    stranger = client(node, "sqs", ("AKIANOBODYNOBODYNOBO", "x" * 40))
    try:
        assert levada("auth", "mode", "report", endpoint=node.endpoint, environment=KEYS).stdout == "report\n"
        stranger.send_message(QueueUrl=queue[0], MessageBody="x")
        assert "this call would be refused" in node.log_path.read_text()
        assert "levada_auth_reported_total 1" in node.text("/metrics")
    finally:
        levada("auth", "mode", "enforce", endpoint=node.endpoint, environment=KEYS)
    for node in nodes.nodes:
        with refused("InvalidClientTokenId", None, 403):
            client(node, "sqs", ("AKIANOBODYNOBODYNOBO", "x" * 40)).list_queues()


def test_a_receipt_handle_cannot_be_made_up(nodes, queue):
    """Who may delete in a queue deletes what it was given, not what another consumer holds."""
    node, url = nodes.nodes[0], queue[0]
    sqs = client(node, "sqs")
    sqs.send_message(QueueUrl=url, MessageBody="held")
    handle = receive_one(sqs, url)["ReceiptHandle"]
    claim = bytearray(base64.urlsafe_b64decode(handle.replace(".", "-")))
    claim[24] ^= 1  # the next generation of the same claim
    forged = base64.urlsafe_b64encode(bytes(claim)).decode().replace("-", ".")
    with refused("ReceiptHandleIsInvalid", status=404):
        sqs.delete_message(QueueUrl=url, ReceiptHandle=forged)
    client(nodes.nodes[1], "sqs").delete_message(QueueUrl=url, ReceiptHandle=handle)


class UnknownBody(SigV4Auth):
    """Signs a request whose body is still to come, as Amazon's producers for cameras do."""

    def __init__(self, words, key):
        super().__init__(Credentials(*key), "kinesisvideo", "us-east-1")
        self.words = words

    def payload(self, request):
        return self.words


@pytest.mark.parametrize("words", ["UNSIGNED-PAYLOAD", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"])
def test_a_camera_signs_before_it_films(nodes, ada, iam, words):
    endpoint, stream = nodes.endpoints[0], f"cam-{uuid.uuid4().hex}"
    streams, _, _ = clients(endpoint, access_key=ROOT[0], secret_key=ROOT[1])
    streams.create_stream(StreamName=stream, DataRetentionInHours=1)

    def film(key):
        headers = {"x-amzn-stream-name": stream, "x-amz-content-sha256": words}
        request = AWSRequest("POST", f"{endpoint}/putMedia", headers=headers)
        UnknownBody(words, key).add_auth(request)
        camera = Camera(endpoint, stream, **{name.replace("-", "_"): value for name, value in request.headers.items()})
        camera.send(header() + cluster(0, b"frame"))
        acks = camera.end()
        return camera.status, acks and acks[-1]["EventType"]

    name, key = ada
    assert film(ROOT) == (200, "PERSISTED")
    assert film((ROOT[0], "wrong" * 8))[0] == 403
    assert film(key)[0] == 403
    resource = f"arn:aws:kinesisvideo:us-east-1:{ACCOUNT}:stream/{stream}/*"
    iam.put_user_policy(UserName=name, PolicyName="films", PolicyDocument=allow("kinesisvideo:PutMedia", resource=resource))
    assert film(key) == (200, "PERSISTED")
