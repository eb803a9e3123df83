"""Applications on streams, without a Flink that would run them: what is kept, described and refused."""

import uuid
from collections.abc import Callable
from typing import Any

import pytest
from support.aws import client, eventually, refused

ROLE = "arn:aws:iam::000000000000:role/app"
SQL = "INSERT INTO totals SELECT COUNT(*) FROM orders"
Make = Callable[..., dict[str, Any]]


def by_text(text: str) -> dict[str, Any]:
    """The code of an application in SQL."""
    return {"CodeContentType": "PLAINTEXT", "CodeContent": {"TextContent": text}}


@pytest.fixture
def analytics(endpoint: str) -> Any:
    return client("kinesisanalyticsv2", endpoint)


@pytest.fixture
def make(analytics: Any) -> Make:
    """Makes an application in SQL with these settings."""

    def make(tags: list[dict[str, str]] | None = None, **configuration: Any) -> dict[str, Any]:
        settings = {"ApplicationCodeConfiguration": by_text(SQL), **configuration}
        made = analytics.create_application(
            ApplicationName=f"a-{uuid.uuid4().hex[:20]}",
            RuntimeEnvironment="FLINK-1_20",
            ServiceExecutionRole=ROLE,
            ApplicationConfiguration=settings,
            Tags=tags or [{"Key": "team", "Value": "web"}],
        )
        detail: dict[str, Any] = made["ApplicationDetail"]
        return detail

    return make


def test_an_application_is_described_as_it_was_made(analytics: Any, make: Make) -> None:
    groups = [{"PropertyGroupId": "Levada", "PropertyMap": {"endpoint": "http://broker:4566"}}]
    parallelism = {"ConfigurationType": "CUSTOM", "Parallelism": 3}
    made = make(
        EnvironmentProperties={"PropertyGroups": groups},
        FlinkApplicationConfiguration={"ParallelismConfiguration": parallelism},
    )
    name = made["ApplicationName"]
    assert made["ApplicationARN"] == f"arn:aws:kinesisanalytics:us-east-1:000000000000:application/{name}"
    assert (made["ApplicationStatus"], made["ApplicationVersionId"]) == ("READY", 1)
    described = analytics.describe_application(ApplicationName=name)["ApplicationDetail"]
    assert described == made
    settings = described["ApplicationConfigurationDescription"]
    assert settings["ApplicationCodeConfigurationDescription"]["CodeContentDescription"] == {"TextContent": SQL}
    assert settings["EnvironmentPropertyDescriptions"] == {"PropertyGroupDescriptions": groups}
    flink = settings["FlinkApplicationConfigurationDescription"]
    assert flink["ParallelismConfigurationDescription"]["CurrentParallelism"] == 3
    assert flink["CheckpointConfigurationDescription"]["CheckpointInterval"] == 60_000
    assert settings["ApplicationSnapshotConfigurationDescription"] == {"SnapshotsEnabled": True}


def test_applications_are_listed_page_by_page(endpoint: str) -> None:
    other = client("kinesisanalyticsv2", endpoint, region="eu-west-1")
    for number in range(3):
        other.create_application(
            ApplicationName=f"listed-{number}", RuntimeEnvironment="FLINK-1_20", ServiceExecutionRole=ROLE
        )
    first = other.list_applications(Limit=2)
    second = other.list_applications(Limit=2, NextToken=first["NextToken"])
    names = [row["ApplicationName"] for page in (first, second) for row in page["ApplicationSummaries"]]
    assert names == ["listed-0", "listed-1", "listed-2"]
    assert "NextToken" not in second


def test_a_change_is_for_the_version_that_was_seen(analytics: Any, make: Make) -> None:
    name = make()["ApplicationName"]
    code = {"CodeContentUpdate": {"TextContentUpdate": f"{SQL} -- all"}}
    change = {
        "ApplicationName": name,
        "ApplicationConfigurationUpdate": {"ApplicationCodeConfigurationUpdate": code},
    }
    changed = analytics.update_application(CurrentApplicationVersionId=1, **change)
    assert changed["ApplicationDetail"]["ApplicationVersionId"] == 2
    operation = analytics.describe_application_operation(ApplicationName=name, OperationId=changed["OperationId"])
    details = operation["ApplicationOperationInfoDetails"]
    assert (details["Operation"], details["OperationStatus"]) == ("UpdateApplication", "SUCCESSFUL")
    with refused("ConcurrentModificationException", "current version is 2"):
        analytics.update_application(CurrentApplicationVersionId=1, **change)
    with refused("InvalidArgumentException", "CurrentApplicationVersionId or ConditionalToken"):
        analytics.update_application(**change)
    described = analytics.describe_application(ApplicationName=name)["ApplicationDetail"]
    settings = described["ApplicationConfigurationDescription"]["ApplicationCodeConfigurationDescription"]
    assert settings["CodeContentDescription"]["TextContent"] == f"{SQL} -- all"


def test_without_a_flink_it_is_said_what_to_set(analytics: Any, make: Make) -> None:
    name = make()["ApplicationName"]
    with refused("InvalidApplicationConfigurationException", "LEVADA_FLINK_REST"):
        analytics.start_application(ApplicationName=name)
    with refused("ResourceInUseException", "the application is READY"):
        analytics.stop_application(ApplicationName=name)
    with refused("ResourceInUseException", "the application is READY"):
        analytics.create_application_snapshot(ApplicationName=name, SnapshotName="one")
    assert analytics.list_application_snapshots(ApplicationName=name)["SnapshotSummaries"] == []
    with refused("ResourceNotFoundException", "no snapshot one"):
        analytics.describe_application_snapshot(ApplicationName=name, SnapshotName="one")


def test_tags(analytics: Any, make: Make) -> None:
    arn = make()["ApplicationARN"]
    analytics.tag_resource(ResourceARN=arn, Tags=[{"Key": "cost", "Value": "7"}])
    analytics.untag_resource(ResourceARN=arn, TagKeys=["team"])
    assert analytics.list_tags_for_resource(ResourceARN=arn)["Tags"] == [{"Key": "cost", "Value": "7"}]
    with refused("TooManyTagsException"):
        analytics.tag_resource(ResourceARN=arn, Tags=[{"Key": str(n), "Value": ""} for n in range(50)])


def test_an_application_is_gone_when_it_was_deleted(analytics: Any, make: Make) -> None:
    made = make()
    name = made["ApplicationName"]
    with refused("InvalidArgumentException", "CreateTimestamp"):
        analytics.delete_application(ApplicationName=name, CreateTimestamp=1)
    # Terraform sends whole seconds.
    analytics.delete_application(ApplicationName=name, CreateTimestamp=int(made["CreateTimestamp"].timestamp()))

    def is_gone() -> bool:
        try:
            status = analytics.describe_application(ApplicationName=name)["ApplicationDetail"]["ApplicationStatus"]
        except analytics.exceptions.ResourceNotFoundException:
            return True
        assert status == "DELETING"
        return False

    eventually(is_gone)


def test_where_the_log_goes_is_kept(analytics: Any, make: Make) -> None:
    name = make()["ApplicationName"]
    arn = "arn:aws:logs:us-east-1:000000000000:log-group:g:log-stream:s"
    added = analytics.add_application_cloud_watch_logging_option(
        ApplicationName=name, CurrentApplicationVersionId=1, CloudWatchLoggingOption={"LogStreamARN": arn}
    )
    (option,) = added["CloudWatchLoggingOptionDescriptions"]
    assert option["LogStreamARN"] == arn
    analytics.delete_application_cloud_watch_logging_option(
        ApplicationName=name,
        CurrentApplicationVersionId=added["ApplicationVersionId"],
        CloudWatchLoggingOptionId=option["CloudWatchLoggingOptionId"],
    )
    described = analytics.describe_application(ApplicationName=name)["ApplicationDetail"]
    assert "CloudWatchLoggingOptionDescriptions" not in described


def test_what_only_aws_has_is_refused_in_words(analytics: Any, make: Make) -> None:
    name = make()["ApplicationName"]
    with refused("UnsupportedOperationException", "FLINK runtime"):
        analytics.create_application(ApplicationName="x", RuntimeEnvironment="SQL-1_0", ServiceExecutionRole=ROLE)
    with refused("UnsupportedOperationException", "network of the Flink"):
        make(VpcConfigurations=[{"SubnetIds": ["subnet-1"], "SecurityGroupIds": ["sg-1"]}])
    with refused("UnsupportedOperationException", "only the current version"):
        analytics.rollback_application(ApplicationName=name, CurrentApplicationVersionId=1)
    with refused("UnsupportedOperationException", "AWS has discontinued legacy SQL applications"):
        analytics.discover_input_schema(ServiceExecutionRole=ROLE)
    with refused("CodeValidationException", "no JAR"):
        make(
            ApplicationCodeConfiguration={"CodeContentType": "ZIPFILE", "CodeContent": {"ZipFileContent": b"no"}}
        )
    with refused("ResourceInUseException", "already exists"):
        analytics.create_application(ApplicationName=name, RuntimeEnvironment="FLINK-1_20", ServiceExecutionRole=ROLE)
    with refused("ResourceNotFoundException", "application/nobody not found"):
        analytics.describe_application(ApplicationName="nobody")
