"""CloudFormation: stacks, change sets, exports, rollbacks and invalid templates."""

import json
import urllib.error
import urllib.request

import pytest
from support import boto
from support.aws import eventually, receive_all, refused
from support.guarded import fresh, may
from support.stacks import delete, deploy, events, outputs, physical_ids, queue, reasons, resource, template, wait

ROLLED_BACK = "UPDATE_ROLLBACK_COMPLETE"


@pytest.fixture
def cfn(endpoint):
    return boto.client("cloudformation", endpoint)


@pytest.fixture
def name():
    return f"s{fresh()}"


def broken(*after):
    return queue(DelaySeconds=9999) | {"DependsOn": list(after)}


def urls(sqs, prefix):
    return set(sqs.list_queues(QueueNamePrefix=prefix).get("QueueUrls", []))


def attribute(sqs, url, key):
    return sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"].get(key)


def parameters(**values):
    return [{"ParameterKey": key, "ParameterValue": value} for key, value in values.items()]


def test_a_message_travels_through_a_stack_before_and_after_an_update(cfn, sqs, sns, name):
    def version(inbox, **settings):
        target = {"TopicArn": {"Ref": "Topic"}, "Protocol": "sqs", "Endpoint": {"Fn::GetAtt": "Inbox.Arn"}}
        subscription = resource("AWS::SNS::Subscription", RawMessageDelivery="true", **target, **settings)
        return template(Inbox=inbox, Topic=resource("AWS::SNS::Topic"), Subscription=subscription)

    deploy(cfn, name, version(queue(VisibilityTimeout="7")), Tags=[{"Key": "team", "Value": "a"}])
    ids = physical_ids(cfn, name)
    sns.publish(TopicArn=ids["Topic"], Message="first")
    assert attribute(sqs, ids["Inbox"], "VisibilityTimeout") == "7"
    assert sqs.list_queue_tags(QueueUrl=ids["Inbox"])["Tags"] == {"team": "a"}

    second = version(queue(FifoQueue=False), FilterPolicy={"a": {"b": [1]}}, FilterPolicyScope="MessageBody")
    deploy(cfn, name, second, Tags=[{"Key": "stage", "Value": "b"}])
    assert physical_ids(cfn, name) == ids
    assert attribute(sqs, ids["Inbox"], "VisibilityTimeout") == "30"
    assert sqs.list_queue_tags(QueueUrl=ids["Inbox"])["Tags"] == {"stage": "b"}
    sns.publish(TopicArn=ids["Topic"], Message='{"a":{"b":1}}')
    assert {message["Body"] for message in receive_all(sqs, ids["Inbox"], 2)} == {"first", '{"a":{"b":1}}'}
    with refused("ValidationError", "No updates are to be performed."):
        deploy(cfn, name, second)

    stack = delete(cfn, name)
    assert not urls(sqs, name)
    with refused("ValidationError", f"Stack with id {name} does not exist"):
        cfn.describe_stacks(StackName=name)
    with refused("ValidationError", "is in DELETE_COMPLETE state and can not be updated."):
        cfn.update_stack(StackName=stack["StackId"], UsePreviousTemplate=True)


def test_a_failed_update_restores_everything(cfn, sqs, name):
    deploy(cfn, name, template(Changed=queue(), Renamed=queue(QueueName=f"{name}-1"), Removed=queue()))
    ids = physical_ids(cfn, name)
    for url in ids.values():
        sqs.send_message(QueueUrl=url, MessageBody="retained")
    changes = {"Changed": queue(DelaySeconds=5), "Renamed": queue(QueueName=f"{name}-2"), "Added": queue()}
    deploy(cfn, name, template(**changes, Broken=broken(*changes)), ROLLED_BACK)
    assert "DelaySeconds" in reasons(cfn, name)
    assert (physical_ids(cfn, name), urls(sqs, name)) == (ids, set(ids.values()))
    assert attribute(sqs, ids["Changed"], "DelaySeconds") == "0"
    assert all(receive_all(sqs, url, 1) for url in ids.values())
    assert "Removed" in cfn.get_template(StackName=name)["TemplateBody"]["Resources"]

    deploy(cfn, name, template(Changed=queue(DeduplicationScope="queue")), ROLLED_BACK)
    deploy(cfn, name, template(Renamed=queue(QueueName=f"{name}-1", FifoQueue=True)), ROLLED_BACK)
    assert "custom-named resource requires replacing" in reasons(cfn, name)
    deploy(cfn, name, template(**changes))
    assert urls(sqs, name) == set(physical_ids(cfn, name).values())
    assert urls(sqs, name) & set(ids.values()) == {ids["Changed"]}


def test_an_existing_resource_is_never_adopted(cfn, sqs, name):
    body = json.dumps(template(Queue=queue(QueueName=name)))
    stacks = [cfn.create_stack(StackName=f"{name}-{n}", TemplateBody=body)["StackId"] for n in range(3)]
    assert sorted(wait(cfn, stack)["StackStatus"] for stack in stacks) == ["CREATE_COMPLETE", *["ROLLBACK_COMPLETE"] * 2]
    twin = queue(QueueName=f"{name}-twin")
    deploy(cfn, name, template(First=twin, Second=twin), "ROLLBACK_COMPLETE")
    assert "already exists" in reasons(cfn, name)
    assert len(urls(sqs, name)) == 1


@pytest.mark.parametrize("kind", ["SQS::Queue", "SNS::Topic"])
def test_deleting_a_policy_resource_retains_the_policy_of_another(cfn, sqs, sns, name, kind):
    is_queue = kind == "SQS::Queue"

    def policy(label, suffix="Policy", **targets):
        statement = may("sqs:SendMessage" if is_queue else "sns:Publish", Principal="*")
        return resource(f"AWS::{kind}{suffix}", PolicyDocument={"Id": label, "Statement": [statement]}, **targets)

    def label(target):
        text = attribute(sqs, target, "Policy") if is_queue else sns.get_topic_attributes(TopicArn=target)["Attributes"]["Policy"]
        return text and json.loads(text)["Id"]

    def labels(expect="", **policies):
        deploy(cfn, name, template(A=resource(f"AWS::{kind}"), B=resource(f"AWS::{kind}"), **policies), expect)
        ids = physical_ids(cfn, name)
        return label(ids["A"]), label(ids["B"])

    many, one, default = ("Queues", "Queue", None) if is_queue else ("Topics", "TopicArn", "__default_policy_ID")
    assert labels(Old=policy("old", **{many: [{"Ref": "A"}, {"Ref": "B"}]})) == ("old", "old")
    assert labels(New=policy("new", **{many: [{"Ref": "A"}]})) == ("new", default)
    inline = policy("inline", "InlinePolicy", **{one: {"Ref": "A"}})
    assert labels(ROLLED_BACK, Inline=inline, Broken=broken("Inline")) == ("new", default)
    assert labels() == (default, default)


def test_retention_policies(cfn, sqs, name):
    def named(suffix, **policies):
        return queue(QueueName=f"{name}-{suffix}") | policies

    retained = named("retained", DeletionPolicy="Retain")
    deploy(cfn, name, template(A=retained, B=named("old")))
    new = named("rolled-back", DeletionPolicy="RetainExceptOnCreate")
    deploy(cfn, name, template(New=new, Broken=broken("New")), ROLLED_BACK)
    deploy(cfn, name, template(A=retained, B=named("new", UpdateReplacePolicy="Retain")))
    cfn.update_termination_protection(StackName=name, EnableTerminationProtection=True)
    with refused("ValidationError", "TerminationProtection"):
        delete(cfn, name)
    cfn.update_termination_protection(StackName=name, EnableTerminationProtection=False)
    delete(cfn, name)
    assert {url.rsplit("-", 1)[1] for url in urls(sqs, name)} == {"retained", "old"}


def test_a_failure_without_rollback_can_be_fixed_or_rolled_back(cfn, sqs, name):
    deploy(cfn, name, template(A=queue(), B=broken("A")), "CREATE_FAILED", DisableRollback=True)
    first = urls(sqs, name)
    deploy(cfn, name, template(A=queue(), B=broken("A")), "UPDATE_FAILED")
    deploy(cfn, name, template(A=queue(), B=queue()))
    both = urls(sqs, name)
    assert len(first) == 1
    assert first < both
    deploy(cfn, name, template(A=queue(FifoQueue=True), C=broken("A")), "UPDATE_FAILED", DisableRollback=True)
    cfn.rollback_stack(StackName=name)
    assert (wait(cfn, name)["StackStatus"], urls(sqs, name)) == (ROLLED_BACK, both)


def test_change_sets_match_the_recorded_responses(cfn, name):
    body = template(Topic=resource("AWS::SNS::Topic", TopicName={"Ref": "Name"})) | {"Parameters": {"Name": {"Type": "String"}}}

    def propose(label, value, kind="UPDATE"):
        request = {"TemplateBody": json.dumps(body), "Parameters": parameters(Name=value), "ChangeSetType": kind}
        return cfn.describe_change_set(ChangeSetName=cfn.create_change_set(StackName=name, ChangeSetName=label, **request)["Id"])

    added = {"Action": "Add", "Details": [], "LogicalResourceId": "Topic", "ResourceType": "AWS::SNS::Topic", "Scope": []}
    assert propose("first", name, "CREATE")["Changes"] == [{"Type": "Resource", "ResourceChange": added}]
    propose("obsolete", name, "CREATE")
    with refused("ValidationError", "GetTemplateSummary cannot be called on REVIEW_IN_PROGRESS stacks."):
        cfn.get_template_summary(StackName=name)
    for _ in range(2):
        cfn.execute_change_set(StackName=name, ChangeSetName="first", ClientRequestToken="once")
    wait(cfn, name)
    assert [(e["LogicalResourceId"], e["ResourceStatus"], e.get("ResourceStatusReason")) for e in events(cfn, name)] == [
        (name, "REVIEW_IN_PROGRESS", "User Initiated"),
        (name, "CREATE_IN_PROGRESS", "User Initiated"),
        ("Topic", "CREATE_IN_PROGRESS", None),
        ("Topic", "CREATE_IN_PROGRESS", "Resource creation Initiated"),
        ("Topic", "CREATE_COMPLETE", None),
        (name, "CREATE_COMPLETE", None),
    ]
    with refused("ChangeSetNotFound", "ChangeSet [obsolete] does not exist", 404):
        cfn.execute_change_set(StackName=name, ChangeSetName="obsolete")
    assert "didn't contain changes" in propose("empty", name)["StatusReason"]
    change = propose("first", f"{name}-2")["Changes"][0]["ResourceChange"]
    target = {"Attribute": "Properties", "Name": "TopicName", "RequiresRecreation": "Always"}
    assert (change["Replacement"], change["PolicyAction"]) == ("True", "ReplaceAndDelete")
    assert change["Details"] == [
        {"CausingEntity": "Name", "ChangeSource": "ParameterReference", "Evaluation": "Static", "Target": target},
        {"ChangeSource": "DirectModification", "Evaluation": "Dynamic", "Target": target},
    ]


@pytest.mark.parametrize(
    ("action", "arguments", "message"),
    [
        ("create_stack", {"StackName": "*@_$"}, "at 'stackName' failed to satisfy constraint"),
        ("create_stack", {"StackName": "a"}, "Either Template URL or Template Body must be specified."),
        ("delete_change_set", {"StackName": "a", "ChangeSetName": "b"}, "Stack [a] does not exist"),
        ("delete_change_set", {"ChangeSetName": "b"}, "StackName must be specified if ChangeSetName is not"),
        ("describe_stack_events", {"StackName": "a"}, "Stack [a] does not exist"),
        ("get_template", {}, "StackName is required if ChangeSetName is not specified."),
        ("validate_template", {"TemplateBody": '{"a": b}'}, "Template format error: JSON not well-formed. (line 1, column"),
        ("validate_template", {"TemplateBody": "text"}, "Template format error: unsupported structure."),
        ("validate_template", {"TemplateBody": "{}"}, "At least one Resources member must be defined."),
        ("validate_template", {"TemplateBody": "Resources: {A: {}}"}, "[/Resources/A] Every Resources object must contain a Type"),
        ("validate_template", {"TemplateBody": "#" * 51201}, "less than or equal to 51200"),
    ],
)
def test_recorded_errors(cfn, action, arguments, message):
    with refused("ValidationError", message):
        getattr(cfn, action)(**arguments)


def test_all_errors_are_reported_before_anything_is_created(cfn, sqs, name):
    body = template(
        Valid=queue(),
        Api=resource("AWS::ApiGateway::RestApi"),
        Typos=queue(Delay=1, Timeout=2, FifoQueue="maybe"),
        Dangling=queue(QueueName={"Fn::Sub": "${Absent}${Valid.Size}"}),
        Loop=queue() | {"DependsOn": "Loop"},
        Importer=queue(QueueName={"Fn::ImportValue": "absent"}),
    )
    with refused("ValidationError", "8 errors") as caught:
        deploy(cfn, name, body)
    for part in ("Api: resource type", "Typos: property Timeout", "[Absent]", "Valid.Size", "resources: [Loop]", "No export named"):
        assert part in str(caught.value)
    with refused("InsufficientCapabilitiesException", "[CAPABILITY_NAMED_IAM]"):
        deploy(cfn, name, template(User=resource("AWS::IAM::User", UserName=name)), Capabilities=["CAPABILITY_IAM"])
    assert not urls(sqs, name)
    stack = deploy(cfn, name, template(Topic=resource("AWS::SNS::Topic", DataProtectionPolicy={})))
    assert stack["StackStatusReason"] == "Levada ignored: Topic: DataProtectionPolicy"


def test_stored_settings_without_effect_are_reported(cfn, name):
    function = resource(
        "AWS::Lambda::Function",
        Code={"ZipFile": "def handler(event, context): pass"},
        Runtime="python3.12",
        Handler="index.handler",
        Role="arn:aws:iam::000000000000:role/function",
        LoggingConfig={"LogFormat": "JSON"},
    )
    topic = resource("AWS::SNS::Topic", FifoTopic=True, TracingConfig="Active", DeliveryStatusLogging=[{"Protocol": "sqs"}])
    stack = deploy(cfn, name, template(Function=function, Topic=topic))
    assert stack["StackStatusReason"] == "Levada ignored: Function: LoggingConfig.LogFormat; Topic: DeliveryStatusLogging, TracingConfig"


def test_a_layer_of_another_account_is_reported(cfn, name):
    layer = "arn:aws:lambda:us-east-1:111122223333:layer:tools:2"
    code = {"Runtime": "python3.12", "Handler": "index.handler", "InlineCode": "handler = print"}
    body = template(Worker=resource("AWS::Serverless::Function", Layers=[layer], **code))
    stack = deploy(cfn, name, body | {"Transform": "AWS::Serverless-2016-10-31"})
    assert f"Worker: layer {layer} belongs to another account" in stack["StackStatusReason"]
    delete(cfn, name)


def test_parameters_rules_and_a_template_in_a_bucket(cfn, sqs, endpoint, name):
    ssm, s3 = boto.client("ssm", endpoint), boto.client("s3", endpoint)
    ssm.put_parameter(Name=name, Value="12", Type="String")
    body = """
        Parameters:
          Delay: {Type: 'AWS::SSM::Parameter::Value<String>'}
          Secret: {Type: String, NoEcho: true, MinLength: 3}
        Rules:
          Strong: {Assertions: [{Assert: !Not [!Contains [[password], !Ref Secret]], AssertDescription: too weak}]}
        Conditions: {Never: !Equals [!Ref Delay, 0]}
        Resources:
          Unused: {Type: 'AWS::EC2::VPC', Condition: Never}
          Queue:
            Type: AWS::SQS::Queue
            Properties:
              DelaySeconds: !If [Never, !Ref Unused, !Ref Delay]
              VisibilityTimeout: !Sub '1{{resolve:ssm:${AWS::StackName}}}'
              Tags: [{Key: secret, Value: !Ref Secret}]
    """
    for values, message in (({}, "[Secret] must have values"), ({"Secret": "a"}, "at least 3"), ({"Secret": "password"}, "too weak")):
        with refused("ValidationError", message):
            deploy(cfn, name, body, Parameters=parameters(Delay=name, **values))
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="a b", Body=body.encode("utf-16"))
    cfn.create_stack(StackName=name, TemplateURL=f"{endpoint}/{name}/a%20b", Parameters=parameters(Delay=name, Secret="hunter2"))
    assert "hunter2" not in str((wait(cfn, name), events(cfn, name)))
    (url,) = urls(sqs, name)
    assert [attribute(sqs, url, key) for key in ("DelaySeconds", "VisibilityTimeout")] == ["12", "112"]
    ssm.put_parameter(Name=name, Value="13", Overwrite=True)
    previous = [{"ParameterKey": key, "UsePreviousValue": True} for key in ("Delay", "Secret")]
    cfn.update_stack(StackName=name, UsePreviousTemplate=True, Parameters=previous)
    assert wait(cfn, name)["Parameters"][0]["ResolvedValue"] == attribute(sqs, url, "DelaySeconds") == "13"


def test_an_imported_value_cannot_change(cfn, sqs, name):
    export = {"Outputs": {"Url": {"Value": {"Ref": "Queue"}, "Export": {"Name": name}}}}
    exported = outputs(deploy(cfn, name, template(Queue=queue()) | export))
    importer = template(Queue=queue()) | {"Outputs": {"Url": {"Value": {"Fn::ImportValue": name}}}}
    assert outputs(deploy(cfn, f"i{name}", importer)) == exported
    assert cfn.list_imports(ExportName=name)["Imports"] == [f"i{name}"]
    deploy(cfn, f"{name}-duplicate", template(Queue=queue()) | export, "ROLLBACK_COMPLETE")
    deploy(cfn, name, template(Queue=queue(FifoQueue=True)) | export, ROLLED_BACK)
    assert f"in use by i{name}" in delete(cfn, name, ROLLED_BACK)["StackStatusReason"]
    assert urls(sqs, name) == {exported["Url"]}
    delete(cfn, f"i{name}")
    delete(cfn, name)
    assert name not in [export["Name"] for export in cfn.list_exports()["Exports"]]


def test_other_accounts_cannot_reach_a_stack(cfn, endpoint, name):
    other = boto.client("cloudformation", endpoint, "444455556666", "any")
    stack = deploy(cfn, name, template(Queue=queue()))
    with refused("ValidationError", "does not exist"):
        other.describe_stacks(StackName=stack["StackId"])
    other.delete_stack(StackName=stack["StackId"])
    assert wait(cfn, name) == stack


@pytest.fixture
def inbox(sqs, sns, topic, make_queue):
    url = make_queue()
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=attribute(sqs, url, "QueueArn"), Attributes={"RawMessageDelivery": "true"})
    return url


def test_events_are_published_to_topics(cfn, sqs, topic, inbox, name):
    deploy(cfn, name, template(Queue=queue()), NotificationARNs=[topic])
    history = events(cfn, delete(cfn, name)["StackId"])
    published = "".join(message["Body"] for message in receive_all(sqs, inbox, len(history)))
    assert all(f"EventId='{event['EventId']}'\n" in published for event in history)


def test_the_custom_resource_protocol(cfn, sqs, topic, inbox, name):
    def submit(action, size):
        body = template(Thing=resource("Custom::Thing", ServiceToken=topic, Size=size))
        action(StackName=name, TemplateBody=json.dumps(body | {"Outputs": {"Size": {"Value": {"Fn::GetAtt": "Thing.Size"}}}}))

    def put(url, body):
        try:
            with urllib.request.urlopen(urllib.request.Request(url, json.dumps(body).encode(), {"content-type": ""}, method="PUT")):
                return True
        except urllib.error.HTTPError:
            return False

    def respond(kind, size, physical_id, status="SUCCESS"):
        request = json.loads(receive_all(sqs, inbox, 1)[0]["Body"])
        assert (request["RequestType"], request["ResourceProperties"]["Size"]) == (kind, size)
        assert kind != "Delete" or request["PhysicalResourceId"] == physical_id
        response = {"Status": status, "Reason": "out of stock", "PhysicalResourceId": physical_id, "Data": {"Size": size}}
        assert not put(request["ResponseURL"] + "0", response)
        assert status is None or put(request["ResponseURL"], response)
        return request["ResponseURL"]

    submit(cfn.create_stack, 1)
    url = respond("Create", "1", "a")
    assert outputs(wait(cfn, name)) == {"Size": "1"}
    eventually(lambda: not put(url, {}))

    submit(cfn.update_stack, 2)
    respond("Update", "2", "b")
    respond("Delete", "1", "a")
    assert outputs(wait(cfn, name)) == {"Size": "2"}

    submit(cfn.update_stack, 3)
    respond("Update", "3", "b", None)
    cfn.cancel_update_stack(StackName=name)
    respond("Update", "2", "b", "FAILED")
    assert wait(cfn, name)["StackStatus"] == "UPDATE_ROLLBACK_FAILED"
    assert "out of stock" in reasons(cfn, name)
    cfn.continue_update_rollback(StackName=name)
    respond("Update", "2", "b")
    assert wait(cfn, name)["StackStatus"] == ROLLED_BACK

    cfn.delete_stack(StackName=name)
    respond("Delete", "2", "b", "FAILED")
    assert wait(cfn, name)["StackStatus"] == "DELETE_FAILED"
    delete(cfn, name, RetainResources=["Thing"])
