"""Records in the error output of a delivery stream count as failures."""

import gzip

from support.aws import eventually
from support.guarded import ROLE, fresh


def test_failed_records_are_reported_until_a_batch_is_healthy(root):
    name, firehose = fresh(), root.aws("firehose")
    root.aws("s3").create_bucket(Bucket=name)
    destination = {
        "RoleARN": ROLE,
        "BucketARN": f"arn:aws:s3:::{name}",
        "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 0},
        "ProcessingConfiguration": {"Enabled": True, "Processors": [{"Type": "Decompression"}]},
    }
    firehose.create_delivery_stream(DeliveryStreamName=name, ExtendedS3DestinationConfiguration=destination)
    healthy = {"Data": gzip.compress(b"healthy")}
    firehose.put_record_batch(DeliveryStreamName=name, Records=[{"Data": b"corrupt"}, healthy, {"Data": b"corrupt"}])
    error = eventually(lambda: root.document("firehose", "show", name)["refusal"])["why"]
    assert error.startswith("2 records") and "Decompression" in error
    assert error in root.run("doctor", check=False).stdout
    assert 'source="firehose",target="error_output",result="failed"' in root.nodes[0].text("/metrics")
    firehose.put_record(DeliveryStreamName=name, Record=healthy)
    eventually(lambda: not root.document("firehose", "show", name)["refusal"])
    assert error not in root.run("doctor", check=False).stdout
