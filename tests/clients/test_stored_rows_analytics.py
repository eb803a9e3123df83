"""Applications across an upgrade from the last release, and a rollback to it."""

from support.aws import client
from support.guarded import ROLE

APPLICATION = {"ApplicationName": "app", "RuntimeEnvironment": "FLINK-1_20", "ServiceExecutionRole": ROLE}
CODE = {"CodeContentType": "PLAINTEXT", "CodeContent": {"TextContent": "INSERT INTO a SELECT 1"}}


def analytics(node):
    return client("kinesisanalyticsv2", node.endpoint, parameter_validation=False)


def describe(node):
    api = analytics(node)
    detail = api.describe_application(ApplicationName="app")["ApplicationDetail"]
    # The last release does not return this member.
    detail.pop("ApplicationVersionCreateTimestamp", None)
    operations = api.list_application_operations(ApplicationName="app")["ApplicationOperationInfoList"]
    return detail, operations, api.list_applications()["ApplicationSummaries"]


def test_an_application_survives_an_upgrade_and_a_rollback(released_node, last_binary):
    configuration = {
        "ApplicationCodeConfiguration": CODE,
        "ApplicationSnapshotConfiguration": {"SnapshotsEnabled": False},
        "EnvironmentProperties": {"PropertyGroups": [{"PropertyGroupId": "g", "PropertyMap": {"n": 5, "empty": ""}}]},
        "FlinkApplicationConfiguration": {"ParallelismConfiguration": {"ConfigurationType": "CUSTOM", "Parallelism": 3}},
    }
    run = {"FlinkRunConfiguration": {"AllowNonRestoredState": True}}
    api = analytics(released_node)
    api.create_application(**APPLICATION, ApplicationConfiguration=configuration)
    api.update_application(ApplicationName="app", CurrentApplicationVersionId=1, RunConfigurationUpdate=run)
    released = describe(released_node)

    released_node.upgrade()
    assert describe(released_node) == released
    analytics(released_node).update_application(ApplicationName="app", CurrentApplicationVersionId=2)
    upgraded = describe(released_node)

    released_node.upgrade(last_binary)
    assert describe(released_node) == upgraded


def test_malformed_flags_keep_their_effect(released_node):
    flink = {
        # The last release takes checkpoints unless this is the boolean false.
        "CheckpointConfiguration": {"ConfigurationType": "CUSTOM", "CheckpointingEnabled": "false"},
        "ParallelismConfiguration": {"ConfigurationType": "CUSTOM", "Parallelism": 3, "AutoScalingEnabled": [1]},
    }
    analytics(released_node).create_application(**APPLICATION, ApplicationConfiguration={"FlinkApplicationConfiguration": flink})
    released_node.upgrade()
    stored = describe(released_node)[0]["ApplicationConfigurationDescription"]["FlinkApplicationConfigurationDescription"]
    assert stored["CheckpointConfigurationDescription"]["CheckpointingEnabled"] is True
    assert stored["ParallelismConfigurationDescription"]["Parallelism"] == 3
