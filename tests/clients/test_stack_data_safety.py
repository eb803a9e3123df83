"""Stack updates and rollbacks do not delete data."""

import pytest
from support.aws import attributes, client
from support.guarded import ACCOUNT, fresh
from support.kinesis import wait_active
from support.stacks import delete, deploy, queue, resource, template

ROLLED_BACK = "UPDATE_ROLLBACK_COMPLETE"


@pytest.fixture
def update(endpoint):
    api, name = client("cloudformation", endpoint), fresh()
    yield lambda expect="", **resources: deploy(api, name, template(**resources), expect)
    delete(api, name)


def test_renaming_a_glue_database_fails_and_retains_its_tables(update, endpoint):
    glue, name = client("glue", endpoint), fresh()
    update(Database=resource("AWS::Glue::Database", CatalogId=ACCOUNT, DatabaseInput={"Name": name}))
    glue.create_table(DatabaseName=name, TableInput={"Name": "external"})
    update(ROLLED_BACK, Database=resource("AWS::Glue::Database", CatalogId=ACCOUNT, DatabaseInput={"Name": fresh()}))
    assert glue.get_table(DatabaseName=name, Name="external")["Table"]


def test_a_rollback_restores_the_actual_retention(update, kinesis, sqs, endpoint):
    def resources(days):
        return {
            "Stream": resource("AWS::Kinesis::Stream", Name=name, ShardCount=1, RetentionPeriodHours=24 * days),
            "Queue": queue(QueueName=name, MessageRetentionPeriod=86_400 * days),
            "Group": resource("AWS::Logs::LogGroup", LogGroupName=name, RetentionInDays=days),
        }

    logs, name = client("logs", endpoint), fresh()
    update(**resources(1))
    url = sqs.get_queue_url(QueueName=name)["QueueUrl"]
    kinesis.increase_stream_retention_period(StreamName=name, RetentionPeriodHours=168)
    wait_active(kinesis, name)
    sqs.set_queue_attributes(QueueUrl=url, Attributes={"MessageRetentionPeriod": "604800"})
    logs.put_retention_policy(logGroupName=name, retentionInDays=7)
    update(ROLLED_BACK, **resources(7), Invalid=queue(DelaySeconds=99_999) | {"DependsOn": list(resources(7))})
    assert wait_active(kinesis, name)["RetentionPeriodHours"] == 168
    assert attributes(sqs, url)["MessageRetentionPeriod"] == "604800"
    assert logs.describe_log_groups(logGroupNamePrefix=name)["logGroups"][0]["retentionInDays"] == 7


def test_naming_the_default_bus_does_not_replace_a_rule(update, endpoint):
    properties = {"Name": fresh(), "EventPattern": {"source": ["shop"]}}
    update(Rule=resource("AWS::Events::Rule", **properties))
    update(Rule=resource("AWS::Events::Rule", EventBusName="default", **properties))
    assert client("events", endpoint).describe_rule(Name=properties["Name"])["EventBusName"] == "default"
