"""A stored row that cannot be decoded is an error, and not a missing resource."""

import json
import struct

import pytest
from botocore.exceptions import ClientError
from support.aws import client
from support.backups import restored, small_cluster
from support.operate import levada


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def overwrite(backup, text):
    """Replaces text with zero bytes in a backup whose files have one frame each, and corrects the checksums."""
    manifest = json.loads((backup / "manifest.json").read_text())
    for partition in manifest["partitions"]:
        path = backup / partition["file"]
        body = path.read_bytes()[8:].replace(text, bytes(len(text)))
        path.write_bytes(struct.pack("<II", len(body), crc32c(body)) + body)
        partition["crc32c"] = crc32c(path.read_bytes())
    (backup / "manifest.json").write_text(json.dumps(manifest))


def test_an_unreadable_parameter_or_log_group_is_reported_and_not_replaced(tmp_path):
    with small_cluster() as cluster:
        ssm, logs = (client(service, cluster.endpoints[0]) for service in ("ssm", "logs"))
        ssm.put_parameter(Name="name", Value="value", Type="String", Description="description-marker")
        logs.create_log_group(logGroupName="name")
        logs.put_retention_policy(logGroupName="name", retentionInDays=3653)
        levada("backup", tmp_path / "backup", endpoint=cluster.endpoints[0])
    for text in (b"description-marker", b'":3653'):
        overwrite(tmp_path / "backup", text)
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
