"""Nested stacks deploy, roll back and are deleted as one unit."""

import json
from functools import partial

import pytest
from support.aws import receive_one, refused
from support.backups import small_cluster
from support.guarded import User, fresh, guarded_cluster, may
from support.keys import client
from support.programs import eventually
from support.stacks import delete, deploy, nested, outputs, physical_ids, queue, reasons, resource, template, wait

INVALID = queue(DelaySeconds=99_999)
LEAF = template(Queue=queue(QueueName={"Ref": "Name"})) | {
    "Parameters": {"Name": {"Type": "String"}},
    "Outputs": {"Url": {"Value": {"Ref": "Queue"}}},
}


@pytest.fixture(scope="module")
def audit(tmp_path_factory):
    return tmp_path_factory.mktemp("nested") / "audit.log"


@pytest.fixture(scope="module")
def server(audit):
    with guarded_cluster(LEVADA_AUDIT_FILE=str(audit)) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def stacks(server):
    return client(server, "cloudformation")


def uploader(node):
    s3, bucket = client(node, "s3"), fresh()
    s3.create_bucket(Bucket=bucket)
    return partial(nested, s3, bucket)


@pytest.fixture
def child(server):
    return uploader(server)


def parent(inner, **others):
    others = {name: other | {"DependsOn": "Child"} for name, other in others.items()}
    return template(Child=inner, **others) | {"Outputs": {"Url": {"Value": {"Fn::Sub": "${Child.Outputs.Url}"}}}}


def tree(child, queue_name, **others):
    return parent(child(parent(child(LEAF, Parameters={"Name": queue_name}))), **others)


def queues(node, prefix):
    return [url.rsplit("/")[-1] for url in client(node, "sqs").list_queues(QueueNamePrefix=prefix).get("QueueUrls", [])]


def test_a_replaced_queue_is_deleted_only_when_the_root_succeeds(server, stacks, child):
    name, sqs = fresh(), client(server, "sqs")
    root = deploy(stacks, name, tree(child, f"{name}-old"), Tags=[{"Key": "team", "Value": "a"}])
    url, middle = outputs(root)["Url"], physical_ids(stacks, name)["Child"]
    leaf = wait(stacks, physical_ids(stacks, middle)["Child"])
    assert (leaf["ParentId"], leaf["RootId"]) == (middle, root["StackId"])
    assert sqs.list_queue_tags(QueueUrl=url)["Tags"] == {"team": "a"}
    sqs.send_message(QueueUrl=url, MessageBody="retained")
    for failing in (tree(child, f"{name}-new", Bad=child(template(Bad=INVALID))), tree(child, "invalid name")):
        deploy(stacks, name, failing, "UPDATE_ROLLBACK_COMPLETE")
        assert queues(server, name) == [f"{name}-old"] and outputs(wait(stacks, middle))["Url"] == url
    assert "DelaySeconds" in reasons(stacks, name)
    assert receive_one(sqs, url)["Body"] == "retained"
    assert outputs(deploy(stacks, name, tree(child, f"{name}-new")))["Url"].endswith("-new")
    assert queues(server, name) == [f"{name}-new"]
    deploy(stacks, name, tree(child, f"{name}-new", Bad=INVALID), "UPDATE_ROLLBACK_COMPLETE")
    assert queues(server, name) == [f"{name}-new"]
    delete(stacks, name)
    assert queues(server, name) == [] and wait(stacks, leaf["StackId"])["StackStatus"] == "DELETE_COMPLETE"


def test_a_late_rollback_reverts_several_updates(server, stacks, child):
    name = fresh()
    deploy(stacks, name, tree(child, f"{name}-0"))
    for number in (1, 2):
        deploy(stacks, name, tree(child, f"{name}-{number}", Bad=INVALID), "UPDATE_FAILED", DisableRollback=True)
    stacks.rollback_stack(StackName=name)
    assert wait(stacks, name)["StackStatus"] == "UPDATE_ROLLBACK_COMPLETE"
    assert queues(server, name) == [f"{name}-0"]


def test_an_update_reads_a_changed_template_at_the_same_url(stacks, child):
    name = fresh()
    deploy(stacks, name, template(Child=child(template(Queue=queue()), "same")))
    changed = template(Queue=queue()) | {"Outputs": {"Url": {"Value": "new"}}}
    assert outputs(deploy(stacks, name, parent(child(changed, "same")))) == {"Url": "new"}


def test_many_parents_do_not_block_their_children(stacks, child):
    middle = child(template(Leaf=child(template(Marker=resource("AWS::CDK::Metadata")))))
    stack = deploy(stacks, fresh(), template(**{f"Child{number}": middle for number in range(20)}))
    delete(stacks, stack["StackId"])


@pytest.mark.parametrize(
    ("width", "suffix", "reason"), [(10, "", "nests itself"), (1, "x", "at most 5 levels"), pytest.param(10, "x", "200 nested stacks", marks=pytest.mark.slow)]
)
def test_a_recursive_template_fails_and_leaves_no_stacks(stacks, child, width, suffix, reason):
    name, inner = fresh(), child({}, "self", Parameters={"Path": {"Fn::Sub": "${Path}" + suffix}})
    body = template(**{f"Child{number}": inner for number in range(width)}) | {"Parameters": {"Path": {"Type": "String", "Default": "x"}}}
    child(body, "self")
    deploy(stacks, name, body, "ROLLBACK_COMPLETE")
    assert reason in reasons(stacks, name)
    assert [stack["StackName"] for stack in stacks.describe_stacks()["Stacks"] if name in stack["StackName"]] == [name]


def test_the_requests_of_a_parent_are_audited(stacks, child, audit):
    name = fresh()
    for suffix in "ab":
        deploy(stacks, name, parent(child(LEAF, Parameters={"Name": name + suffix})))
    delete(stacks, name)

    def actions():
        records = [json.loads(line) for line in audit.read_text().splitlines() if f"{name}-Child" in line]
        return [record["eventName"] for record in records if record["userAgent"] == "cloudformation.amazonaws.com" and "Stack" in record["eventName"]]

    eventually(lambda: actions() == ["CreateStack", "UpdateStack", "DeleteStack"])


def test_a_child_has_the_roots_permissions_capabilities_and_protection(server, stacks, child):
    name, limited = fresh(), User(server, may("cloudformation:*", "s3:GetObject"))
    deploy(limited("cloudformation"), name, tree(child, name), "ROLLBACK_COMPLETE")
    assert "sqs:createqueue" in reasons(stacks, name).lower()
    name = fresh()
    deploy(stacks, name, template(Child=child(template(User=resource("AWS::IAM::User")))), "ROLLBACK_COMPLETE", Capabilities=[])
    assert "CAPABILITY_IAM" in reasons(stacks, name)
    name = fresh()
    deploy(stacks, name, tree(child, name), EnableTerminationProtection=True)
    with refused("ValidationError", "TerminationProtection"):
        stacks.delete_stack(StackName=physical_ids(stacks, name)["Child"])
    deploy(stacks, name, template(Other=queue()))
    assert queues(server, name) == [physical_ids(stacks, name)["Other"].rsplit("/")[-1]]


def test_a_cancellation_reaches_a_child_after_a_crash():
    with small_cluster() as cluster:
        [node] = cluster.nodes
        child, stacks = uploader(node), client(node, "cloudformation")
        deploy(stacks, "app", tree(child, "old"))
        # Nobody responds to this topic's requests.
        topic = client(node, "sns").create_topic(Name="silent")["TopicArn"]
        stuck = child(parent(child(LEAF, Parameters={"Name": "new"}), Stuck=resource("Custom::Stuck", ServiceToken=topic)))
        stacks.update_stack(StackName="app", TemplateBody=json.dumps(parent(stuck)))
        eventually(lambda: "Stuck" in physical_ids(stacks, physical_ids(stacks, "app")["Child"]))
        node.kill()
        node.start()
        stacks = client(node, "cloudformation")
        stacks.cancel_update_stack(StackName="app")
        assert wait(stacks, "app")["StackStatus"] == "UPDATE_ROLLBACK_COMPLETE"
        assert queues(node, "") == ["old"]
