"""A stored row that cannot be decoded is an error, and not a missing resource."""

import pytest
from botocore.exceptions import ClientError
from support.aws import client
from support.backup_files import garble
from support.backups import restored, small_cluster
from support.operate import levada


def test_an_unreadable_parameter_or_log_group_is_reported_and_not_replaced(tmp_path):
    with small_cluster() as cluster:
        ssm, logs = (client(service, cluster.endpoints[0]) for service in ("ssm", "logs"))
        ssm.put_parameter(Name="name", Value="value", Type="String", Description="description-marker")
        logs.create_log_group(logGroupName="name")
        logs.put_retention_policy(logGroupName="name", retentionInDays=3653)
        levada("backup", tmp_path / "backup", endpoint=cluster.endpoints[0])
    for text in (b'"description-marker', b'":3653'):
        garble(tmp_path / "backup", text)
    with restored(tmp_path / "backup") as node:
        ssm, logs = (client(service, node.endpoint) for service in ("ssm", "logs"))
        for request in (
            lambda: ssm.get_parameter(Name="name"),
            lambda: ssm.put_parameter(Name="name", Value="other", Type="String"),
            lambda: logs.describe_log_streams(logGroupName="name"),
            lambda: logs.create_log_group(logGroupName="name"),
        ):
            with pytest.raises(ClientError) as caught:
                request()
            assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] >= 500, caught.value
        assert "failed to decode" in node.log_text()
