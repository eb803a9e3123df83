"""Firehose and Glue return what was configured, apply updates as AWS does, and explain invalid settings."""

import uuid

import pytest
from support.aws import client, refused

ROLE = "arn:aws:iam::000000000000:role/any"
BUCKET = {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::logs"}
PARTITIONED = {"DynamicPartitioningConfiguration": {"Enabled": True}}
BY_QUERY = {"Prefix": "!{partitionKeyFromQuery:a}/", "ErrorOutputPrefix": "e/"}
FUNCTION = "arn:aws:lambda:us-east-1:000000000000:function:f"


@pytest.fixture
def firehose(node):
    return client("firehose", node.endpoint)


def create(firehose, kind, settings, **members):
    name = uuid.uuid4().hex
    firehose.create_delivery_stream(DeliveryStreamName=name, **{f"{kind}DestinationConfiguration": settings}, **members)
    return firehose.describe_delivery_stream(DeliveryStreamName=name)["DeliveryStreamDescription"]


def processing(kind, count=1, **parameters):
    parameters = [{"ParameterName": name, "ParameterValue": value} for name, value in parameters.items()]
    processors = [{"Type": kind, "Parameters": parameters}] * count
    return {"ProcessingConfiguration": {"Enabled": True, "Processors": processors}}


@pytest.mark.parametrize("kind", ["Amazonopensearchservice", "Elasticsearch"])
def test_describe_returns_the_vpc_and_the_throughput_hint_but_no_password(firehose, kind):
    vpc, hint = {"SubnetIds": ["s"], "SecurityGroupIds": ["g"], "RoleARN": ROLE}, {"ThroughputHintInMBs": 7}
    index = {"RoleARN": ROLE, "ClusterEndpoint": "https://ann:secret@127.0.0.1:1/a", "IndexName": "i"}
    settings = index | {"S3Configuration": BUCKET, "VpcConfiguration": vpc}
    stream = create(firehose, kind, settings, DirectPutSourceConfiguration=hint)
    described = stream["Destinations"][0][f"{kind}DestinationDescription"]
    assert (described["VpcConfigurationDescription"], stream["Source"]["DirectPutSourceDescription"]) == (vpc, hint)
    assert described["ClusterEndpoint"] == "https://127.0.0.1:1/a"
    assert described["S3DestinationDescription"]["BufferingHints"] == {"SizeInMBs": 5, "IntervalInSeconds": 300}


def test_an_update_keeps_omitted_members(firehose):
    conversion = {"SchemaConfiguration": {"DatabaseName": "d", "TableName": "t"}}
    settings = BUCKET | processing("Lambda", LambdaArn=FUNCTION) | {"DataFormatConversionConfiguration": conversion}
    name = create(firehose, "ExtendedS3", settings)["DeliveryStreamName"]
    processors = {"Processors": [{"Type": "AppendDelimiterToRecord"}]}
    update = {"ProcessingConfiguration": processors, "DataFormatConversionConfiguration": {"Enabled": False}}
    firehose.update_destination(
        DeliveryStreamName=name,
        CurrentDeliveryStreamVersionId="1",
        DestinationId="destinationId-000000000001",
        ExtendedS3DestinationUpdate=update,
    )
    stream = firehose.describe_delivery_stream(DeliveryStreamName=name)["DeliveryStreamDescription"]
    described = stream["Destinations"][0]["ExtendedS3DestinationDescription"]
    assert described["ProcessingConfiguration"] == processors | {"Enabled": True}
    assert described["DataFormatConversionConfiguration"] == conversion | {"Enabled": False}
    assert described["BufferingHints"]["SizeInMBs"] == 128


def test_invalid_settings_are_explained(firehose):
    for settings, message in [
        ({"BucketARN": "logs"}, "an ARN such as"),
        ({"BufferingHints": {"SizeInMBs": 1}}, "both SizeInMBs"),
        ({"CustomTimeZone": "Europe/Nowhere"}, "Europe/Berlin"),
        ({"S3BackupMode": "Enabled"}, "S3BackupConfiguration"),
        ({"Prefix": "x" * 513}, "at most 512"),
        ({"Prefix": "!{timestamp:yyyy"}, "no closing brace"),
        ({"Prefix": "!{}"}, "Unknown expression"),
        ({"Prefix": "!{firehose:error-output-type}"}, "only in ErrorOutputPrefix"),
        ({"ErrorOutputPrefix": "!{timestamp:yyyy}"}, "must contain"),
        ({"ErrorOutputPrefix": BY_QUERY["Prefix"]}, "can't be part of an error prefix"),
        (PARTITIONED, "should contain Dynamic Partitioning"),
        (BY_QUERY, "can only be part"),
        (PARTITIONED | BY_QUERY | processing("MetadataExtraction", MetadataExtractionQuery="{b}"), "returns that key"),
        (processing("MetadataExtraction"), "Invalid MetadataExtractionQuery"),
        (processing("AppendDelimiterToRecord", count=2), "Only one"),
        (processing("Decompression", CompressionFormat="ZIP"), "must be GZIP"),
        (processing("CloudWatchLogProcessing", DataMessageExtraction="true"), "requires the Decompression"),
        (processing("RecordDeAggregation"), "JSON or DELIMITED"),
        (processing("Lambda", LambdaArn="f"), "Invalid LambdaArn"),
        (processing("Lambda", LambdaArn=FUNCTION, BufferSizeInMBs="9"), "between 0.2 and 3"),
        (processing("Lambda", LambdaArn=FUNCTION, NumberOfRetries="many"), "up to 300"),
    ]:
        with refused("InvalidArgumentException", message):
            create(firehose, "ExtendedS3", BUCKET | settings)
    endpoint = {"EndpointConfiguration": {"Url": "https://ann:secret@127.0.0.1:1/"}, "S3Configuration": BUCKET}
    with refused("InvalidArgumentException", "SecretsManagerConfiguration"):
        create(firehose, "HttpEndpoint", endpoint | {"SecretsManagerConfiguration": {"Enabled": True}})
    stream = create(firehose, "HttpEndpoint", endpoint | {"SecretsManagerConfiguration": {"Enabled": False}})
    assert "ann:secret" not in str(stream)


def test_glue_applies_expressions_versions_and_indexes(node):
    glue, database = client("glue", node.endpoint), {"DatabaseName": uuid.uuid4().hex}
    glue.create_database(DatabaseInput={"Name": database["DatabaseName"]})
    keys, indexes = [{"Name": "day", "Type": "date"}], [{"IndexName": "i", "Keys": ["day"]}]
    for name in ("clicks", "views"):
        glue.create_table(**database, TableInput={"Name": name, "PartitionKeys": keys}, PartitionIndexes=indexes)
    for expression in ("cl*", "*ick*", "C.*", r"c\w*|view"):
        tables = glue.get_tables(**database, Expression=expression)["TableList"]
        assert [table["Name"] for table in tables] == ["clicks"]
    described = glue.get_partition_indexes(**database, TableName="views")["PartitionIndexDescriptorList"]
    assert described == [{"IndexName": "i", "Keys": keys, "IndexStatus": "ACTIVE"}]
    glue.update_table(**database, TableInput={"Name": "views"}, VersionId="0")
    with refused("ConcurrentModificationException"):
        glue.update_table(**database, TableInput={"Name": "views"}, VersionId="0")
