"""Schedules, pipes, API destinations and table streams in stacks."""

import pytest
from support.aws import eventually
from support.endpoints import HttpEndpoint
from support.guarded import ROLE, fresh, stream, table
from support.pipes import API_KEY, PASSWORD, bodies, item, schedule
from support.stacks import delete, deploy, events, physical_ids, resource, template


def attribute(path):
    return {"Fn::GetAtt": path.split(".")}


def test_each_type_is_created_updated_and_deleted(root):
    stacks, name, queue, destination = root.aws("cloudformation"), fresh(), root.queue(), stream(root.nodes[0])
    with HttpEndpoint() as server:
        for view in ("NEW_IMAGE", "KEYS_ONLY"):
            timer = schedule(queue.arn, f"rate({len(view.split('_')[0])} hours)", Input=view) | {"Name": name}
            body = template(
                Table=resource(
                    "AWS::DynamoDB::Table",
                    **table(TableName=name, StreamSpecification={"StreamViewType": view}, KinesisStreamSpecification={"StreamArn": destination}),
                ),
                Connection=resource("AWS::Events::Connection", AuthorizationType="API_KEY", AuthParameters=API_KEY, Description=view),
                Api=resource("AWS::Events::ApiDestination", ConnectionArn=attribute("Connection.Arn"), HttpMethod="POST", InvocationEndpoint=f"{server.url}/{view}"),
                Pipe=resource(
                    "AWS::Pipes::Pipe",
                    RoleArn=ROLE,
                    Source=attribute("Table.StreamArn"),
                    SourceParameters={"DynamoDBStreamParameters": {"StartingPosition": "LATEST", "BatchSize": "1"}},
                    Target=attribute("Api.Arn"),
                ),
                Copy=resource(
                    "AWS::Pipes::Pipe",
                    RoleArn=ROLE,
                    Source=destination,
                    SourceParameters={"KinesisStreamParameters": {"StartingPosition": "AT_TIMESTAMP", "StartingPositionTimestamp": "2020-01-01T00:00:00Z"}},
                    Target=queue.arn,
                    TargetParameters={"InputTemplate": f"{view} <$.data.eventName>"},
                    Tags={view: "yes"},
                ),
                Group=resource("AWS::Scheduler::ScheduleGroup", Tags=[{"Key": view, "Value": "yes"}]),
                Schedule=resource("AWS::Scheduler::Schedule", GroupName={"Ref": "Group"}, **timer),
            )
            deploy(stacks, name, body)
            root.aws("dynamodb").put_item(TableName=name, Item=item(view))
            request = server.next()
            assert (request.path, request.headers["X-Key"], request.document["dynamodb"]["StreamViewType"]) == (f"/{view}", PASSWORD, view)
            assert sorted(bodies(queue, 2)) == [view, f"{view} INSERT"]
            tagged = root.aws("resourcegroupstaggingapi").get_resources(TagFilters=[{"Key": view}])["ResourceTagMappingList"]
            assert [len(each["Tags"]) for each in tagged] == [1, 1]
    assert PASSWORD not in str(events(stacks, name))
    delete(stacks, name)
    assert root.aws("pipes").list_pipes()["Pipes"] == root.aws("events").list_connections()["Connections"] == []
    assert root.aws("scheduler").list_schedules(NamePrefix=name)["Schedules"] == []


@pytest.mark.parametrize(
    ("kind", "properties", "logged"),
    [
        ("DynamoDB", {"Stream": attribute("Table.StreamArn"), "StartingPosition": "TRIM_HORIZON"}, "aws:dynamodb"),
        ("ScheduleV2", {"ScheduleExpression": "rate(1 day)", "ScheduleExpressionTimezone": "Europe/Lisbon"}, "aws.scheduler"),
    ],
)
def test_a_sam_event_invokes_its_function(root, kind, properties, logged):
    stacks, name, logs = root.aws("cloudformation"), fresh(), root.aws("logs")
    code = {"Runtime": "python3.12", "Handler": "index.handler", "InlineCode": "def handler(event, context): print(event)"}
    body = template(
        Table=resource("AWS::DynamoDB::Table", **table(TableName=name, StreamSpecification={"StreamViewType": "NEW_IMAGE"})),
        Function=resource("AWS::Serverless::Function", **code, Events={"Event": {"Type": kind, "Properties": properties}}),
    )
    deploy(stacks, name, body | {"Transform": "AWS::Serverless-2016-10-31"})
    root.aws("dynamodb").put_item(TableName=name, Item=item("a"))
    group = "/aws/lambda/" + physical_ids(stacks, name)["Function"]
    eventually(lambda: logs.describe_log_groups(logGroupNamePrefix=group)["logGroups"] and logged in str(logs.filter_log_events(logGroupName=group)))
    delete(stacks, name)
