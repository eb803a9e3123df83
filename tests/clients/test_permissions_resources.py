"""Each action is judged by the resource that it touches, as AWS's authorization reference names it."""

import json

import pytest
from support.aws import refused
from support.functions import package, wanted
from support.guarded import ACCOUNT, ROLE, User, adding, denied, fresh, guarded_cluster, may, may_not, policy, stream, topic
from support.keys import client

ADMIN = "arn:aws:iam::aws:policy/AdministratorAccess"
IAM = f"arn:aws:iam::{ACCOUNT}"


@pytest.fixture(scope="module")
def node():
    with guarded_cluster() as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def iam(node):
    return client(node, "iam")


def role(iam, *actions, **more):
    trust = {"Statement": {"Effect": "Allow", "Principal": {"AWS": ACCOUNT}, "Action": ["sts:AssumeRole", *actions]}}
    return iam.create_role(RoleName=fresh(), AssumeRolePolicyDocument=json.dumps(trust), **more)["Role"]


def test_who_manages_her_own_user_manages_nothing_else(node, iam):
    ada, group, other = User(node), iam.create_group(GroupName=fresh())["Group"], role(iam)
    ada.grant(may("iam:*", on=ada.arn))
    ada("iam").list_access_keys()
    with denied(group["Arn"]):
        ada("iam").add_user_to_group(GroupName=group["GroupName"], UserName=ada.name)
    with denied(other["Arn"]):
        adding(ada("iam"), UserName=ada.name).attach_role_policy(RoleName=other["RoleName"], PolicyArn=ADMIN)
    with denied(other["Arn"]):
        adding(ada("iam"), PolicySourceArn=ada.arn).delete_role(RoleName=other["RoleName"])
    with denied("on resource: * "):
        ada("iam").update_account_password_policy(MinimumPasswordLength=6)
    with denied(f"{IAM}:user/boss"):
        ada("iam").update_user(UserName=ada.name, NewUserName="boss")


def test_a_name_is_judged_with_its_own_path_and_case(node, iam):
    boss = iam.create_user(UserName=fresh(), Path="/admins/")["User"]
    worker = iam.create_user(UserName=fresh(), Path="/workers/")["User"]
    hers = User(node, may("iam:*"), may_not("iam:*", on=boss["Arn"]))("iam")
    for name in (boss["UserName"], boss["UserName"].upper()):
        with denied(boss["Arn"]):
            hers.create_access_key(UserName=name)
    his = User(node, may("iam:CreateAccessKey", on=f"{IAM}:user/workers/*"))("iam")
    his.create_access_key(UserName=worker["UserName"])
    with denied(boss["Arn"]):
        adding(his, Path="/workers/").create_access_key(UserName=boss["UserName"])


def test_attaching_is_judged_by_the_role_and_conditions_see_policy_and_boundary(node, iam):
    mine, other = role(iam), role(iam)
    reads = "arn:aws:iam::aws:policy/ReadOnlyAccess"
    hers = User(
        node,
        may("iam:AttachRolePolicy", on=mine["Arn"], Condition={"ArnEquals": {"iam:PolicyARN": reads}}),
        may("iam:CreateUser", "iam:CreateAccessKey", Condition={"StringEquals": {"iam:PermissionsBoundary": reads}}),
    )("iam")
    hers.attach_role_policy(RoleName=mine["RoleName"], PolicyArn=reads)
    for to, what in [(mine, ADMIN), (other, reads)]:
        with denied(to["Arn"]):
            hers.attach_role_policy(RoleName=to["RoleName"], PolicyArn=what)
    hers.create_access_key(UserName=hers.create_user(UserName=fresh(), PermissionsBoundary=reads)["User"]["UserName"])
    with denied("iam:CreateUser"):
        hers.create_user(UserName=fresh())


def test_a_role_that_names_no_user_gets_no_key_of_the_root(node, iam):
    keeper = role(iam)
    iam.put_role_policy(RoleName=keeper["RoleName"], PolicyName="p", PolicyDocument=policy(may("iam:*AccessKey*")))
    lent = User(node, may("sts:AssumeRole"))("sts").assume_role(RoleArn=keeper["Arn"], RoleSessionName="me")["Credentials"]
    its = client(node, "iam", (lent["AccessKeyId"], lent["SecretAccessKey"]), lent["SessionToken"])
    for call in (its.create_access_key, its.list_access_keys):
        with refused("ValidationError", "Must specify userName"):
            call()


def test_a_role_is_become_under_its_own_arn_and_tags_take_tag_session(node, iam):
    boss, plain, tagged = role(iam, Path="/admins/"), role(iam), role(iam, "sts:TagSession")
    hers = User(node, may("sts:*"), may_not("sts:*", on=f"{IAM}:role/admins/*"))("sts")
    with denied("sts:AssumeRole"):
        hers.assume_role(RoleArn=f"{IAM}:role/{boss['RoleName']}", RoleSessionName="me")
    tags = [{"Key": "team", "Value": "red"}]
    hers.assume_role(RoleArn=tagged["Arn"], RoleSessionName="me", Tags=tags)
    with denied("sts:TagSession"):
        hers.assume_role(RoleArn=plain["Arn"], RoleSessionName="me", Tags=tags)
    with denied("sts:TagSession"):
        User(node, may("sts:GetFederationToken"))("sts").get_federation_token(Name="guest", Tags=tags)


def test_an_alias_takes_permissions_on_itself_and_on_both_keys(node):
    kms, alias = client(node, "kms"), f"alias/{fresh()}"
    theirs, mine = (kms.create_key(MultiRegion=True)["KeyMetadata"]["Arn"] for _ in range(2))
    kms.create_alias(AliasName=alias, TargetKeyId=theirs)
    ada = User(node, may("kms:*", on=mine))
    with denied(":alias/new"):
        ada("kms").create_alias(AliasName="alias/new", TargetKeyId=mine)
    with denied("kms:CreateKey"):
        ada("kms").replicate_key(KeyId=mine, ReplicaRegion="eu-west-1")
    ada.grant(may("kms:*", on="arn:aws:kms:*:*:alias/*"))
    ada("kms").create_alias(AliasName="alias/new", TargetKeyId=mine)
    with denied(theirs):
        ada("kms").update_alias(AliasName=alias, TargetKeyId=mine)


def test_a_consumer_is_judged_by_its_own_arn(node):
    arn, roots = stream(node), client(node, "kinesis")
    kept, own = (roots.register_stream_consumer(StreamARN=arn, ConsumerName=name)["Consumer"]["ConsumerARN"] for name in ("kept", "own"))
    his = User(node, may("kinesis:*"), may_not("kinesis:*", on=kept))("kinesis")
    for call in [
        lambda: his.deregister_stream_consumer(ConsumerARN=kept),
        lambda: his.deregister_stream_consumer(StreamARN=arn, ConsumerName="kept"),
        lambda: his.describe_stream_consumer(StreamARN=arn, ConsumerName="kept"),
        lambda: his.tag_resource(ResourceARN=kept, Tags={"a": "b"}),
        lambda: his.get_resource_policy(ResourceARN=kept),
    ]:
        with denied(kept):
            call()
    hers = User(node, may("kinesis:*", on=f"{arn}/consumer/own:*"))("kinesis")
    hers.describe_stream_consumer(StreamARN=arn, ConsumerName="own")
    hers.deregister_stream_consumer(ConsumerARN=own)


def test_a_topic_is_a_topic_as_target_arn_too(node):
    arn = topic(node)
    hers = User(node, may("sns:Publish", on=arn))("sns")
    hers.publish(TargetArn=arn, Message="x")
    with denied("SNS:Publish"):
        hers.publish(TargetArn=topic(node), Message="x")


def test_glue_is_judged_by_what_it_finds(node):
    roots, name = client(node, "glue"), fresh()
    roots.create_database(DatabaseInput={"Name": name})
    arn = f"arn:aws:glue:us-east-1:{ACCOUNT}:database/{name}"
    ada = User(node, may("glue:*"), may_not("glue:*", on=arn))
    with denied(arn):
        adding(ada("glue"), ResourceArn=arn + "-other").delete_database(Name=name)
    with denied(arn):
        ada("glue").get_tags(ResourceArn=arn.replace(name, name.upper()))


def test_versions_of_functions_and_layers_are_named(node):
    roots = client(node, "lambda")
    layer = roots.publish_layer_version(LayerName=fresh(), Content={"ZipFile": package()})["LayerVersionArn"]
    arn = roots.create_function(**wanted(fresh(), Publish=True))["FunctionArn"]
    hers = User(node, may("*"), may_not("lambda:GetLayerVersion", on=layer), may_not("lambda:*", on=f"{arn}:1"))("lambda")
    for call in [
        lambda: hers.get_layer_version_by_arn(Arn=layer),
        lambda: hers.get_layer_version(LayerName=layer.split(":")[-2], VersionNumber=1),
        lambda: hers.create_function(**wanted(fresh(), Layers=[layer])),
    ]:
        with denied(f"lambda:GetLayerVersion on resource: {layer}"):
            call()
    with denied(f"{arn}:1"):
        hers.invoke_async(FunctionName=f"{arn}:1", InvokeArgs=b"{}")


def test_who_may_untag_an_application_adds_no_tags(node):
    roots = client(node, "kinesisanalyticsv2")
    made = roots.create_application(ApplicationName=fresh(), RuntimeEnvironment="FLINK-1_20", ServiceExecutionRole=ROLE)
    arn = made["ApplicationDetail"]["ApplicationARN"]
    hers = User(node, may("kinesisanalytics:UntagResource"))("kinesisanalyticsv2")
    adding(hers, Tags=[{"Key": "a", "Value": "b"}]).untag_resource(ResourceARN=arn, TagKeys=["c"])
    assert roots.list_tags_for_resource(ResourceARN=arn)["Tags"] == []
