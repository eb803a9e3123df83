"""Records in JSON that a delivery stream writes as Parquet, by the columns of a table that boto3 makes: pyarrow reads them."""

import datetime
import io
import json
import re

import pyarrow.parquet
from support.aws import client, refused
from support.nodes import ROOT
from support.operate import eventually, levada
from support.store import BUCKET

ROLE = "arn:aws:iam::000000000000:role/any"


def example():
    """The example of docs/services/firehose.md."""
    page = (ROOT / "docs/services/firehose.md").read_text()
    (found,) = [block for block in re.findall(r"^```python\n(.*?)^```$", page, re.MULTILINE | re.DOTALL) if "create_table" in block]
    return found.replace("my-bucket", BUCKET)


def test_records_are_rows(node, store):
    firehose, glue = client("firehose", node.endpoint), client("glue", node.endpoint)
    exec(example(), {"glue": glue, "firehose": firehose})
    table = glue.get_table(DatabaseName="web", Name="Clicks")["Table"]
    assert (table["Name"], table["VersionId"]) == ("clicks", "0")
    rows = [
        {"at": "2026-12-24T03:40:59Z", "page": "/", "tags": ["a", "b"], "price": "12.50"},
        {"at": 1798083660, "Page": "/a", "tags": [], "more": 1},
        {"at": "some day", "page": "/b"},
    ]
    records = [{"Data": json.dumps(row).encode()} for row in rows]
    firehose.put_record_batch(DeliveryStreamName="clicks", Records=[*records, {"Data": b"no JSON"}])
    levada("firehose", "flush", "clicks", endpoint=node.endpoint)

    ((key, body),) = eventually(lambda: store.bodies("clicks/20")).items()
    assert key.endswith(".parquet")
    read = pyarrow.parquet.read_table(io.BytesIO(body)).to_pylist()
    assert [row["page"] for row in read] == ["/", "/a"] and [row["tags"] for row in read] == [["a", "b"], []]
    assert read[0]["at"] == datetime.datetime(2026, 12, 24, 3, 40, 59, tzinfo=datetime.UTC)
    assert str(read[0]["price"]) == "12.50" and read[1]["price"] is None
    ((_, failed),) = store.bodies("clicks/format-conversion-failed/").items()
    said = [json.loads(line)["lastErrorMessage"] for line in failed.splitlines()]
    assert "some day" in said[0] and "not JSON" in said[1]


def test_the_catalog_keeps_databases_and_tables(node):
    glue = client("glue", node.endpoint)
    glue.create_database(DatabaseInput={"Name": "Shop", "Description": "d"}, Tags={"team": "red"})
    with refused("AlreadyExistsException"):
        glue.create_database(DatabaseInput={"Name": "shop"})
    assert glue.get_database(Name="shop")["Database"]["Description"] == "d"
    columns = {"StorageDescriptor": {"Columns": [{"Name": "a", "Type": "int"}]}}
    for name in ("one", "two"):
        glue.create_table(DatabaseName="shop", TableInput={"Name": name, **columns})
    glue.update_table(DatabaseName="shop", TableInput={"Name": "one", "Description": "new", **columns})
    assert glue.get_table(DatabaseName="shop", Name="one")["Table"]["VersionId"] == "1"
    first = glue.get_tables(DatabaseName="shop", MaxResults=1)
    second = glue.get_tables(DatabaseName="shop", MaxResults=1, NextToken=first["NextToken"])
    assert [page["TableList"][0]["Name"] for page in (first, second)] == ["one", "two"]
    arn = "arn:aws:glue:us-east-1:000000000000:database/shop"
    glue.tag_resource(ResourceArn=arn, TagsToAdd={"size": "l"})
    glue.untag_resource(ResourceArn=arn, TagsToRemove=["team"])
    assert glue.get_tags(ResourceArn=arn)["Tags"] == {"size": "l"}
    glue.delete_table(DatabaseName="shop", Name="two")
    glue.delete_database(Name="shop")
    with refused("EntityNotFoundException"):
        glue.get_table(DatabaseName="shop", Name="one")


def test_what_cannot_be_converted_is_refused(node):
    firehose = client("firehose", node.endpoint)
    bucket = {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{BUCKET}"}
    schema = {"SchemaConfiguration": {"DatabaseName": "web", "TableName": "clicks", "RoleARN": ROLE}}
    orc = {"OutputFormatConfiguration": {"Serializer": {"OrcSerDe": {}}}}
    wrong = [
        ({"DataFormatConversionConfiguration": {"Enabled": True}}, "DatabaseName and TableName"),
        ({"DataFormatConversionConfiguration": schema | orc}, "OrcSerDe is not supported"),
        ({"DataFormatConversionConfiguration": schema, "CompressionFormat": "GZIP"}, "must be UNCOMPRESSED"),
    ]
    for more, why in wrong:
        with refused("InvalidArgumentException", why):
            firehose.create_delivery_stream(DeliveryStreamName="wrong", ExtendedS3DestinationConfiguration=bucket | more)
