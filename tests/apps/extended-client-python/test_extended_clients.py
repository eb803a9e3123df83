"""Reports that are over the limit of a message go by way of a bucket, and arrive as they were sent."""

import boto3
import pytest

LARGE = "a large report\n" * 200_000


@pytest.fixture
def bucket(node):
    """An empty built-in bucket."""
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    store = boto3.resource("s3", endpoint_url=node.endpoint, region_name="us-east-1", **keys)
    bucket = store.create_bucket(Bucket="reports")
    bucket.objects.delete()
    return bucket


@pytest.fixture
def reports(node, bucket, start):
    """Runs a command of the application."""
    store = bucket.meta.client.meta.endpoint_url
    return lambda *command: start("python", "reports.py", *map(str, command), LEVADA=node.endpoint, STORE=store).ends()


@pytest.mark.parametrize("way", ["send", "publish"])
def test_large_and_small_ones_arrive(way, reports, bucket, tmp_path):
    received = tmp_path / "received"
    received.mkdir()
    for number, text in enumerate([LARGE, "a small report", LARGE + "again"]):
        report = tmp_path / "report"
        report.write_text(text)
        reports(way, report)
        assert len(list(bucket.objects.all())) == (len(text) > 1_000_000)
        reports("receive", received)
        (arrived,) = received.iterdir()
        assert arrived.read_text() == text
        arrived.unlink()
        # The message is deleted, and what it pointed to with it.
        assert not list(bucket.objects.all())
