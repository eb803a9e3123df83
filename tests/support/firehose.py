"""Builds delivery streams and channels, and reads what they deliver."""

import base64
import io
import json

from support.aws import client
from support.operate import eventually, levada
from support.store import BUCKET

OWNER = "000000000000"
ARN = f"arn:aws:s3:::{BUCKET}"
ROLE = "arn:aws:iam::000000000000:role/any"
HINTS = {"BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 60}}
LINES = {"Type": "AppendDelimiterToRecord"}
WAIT_S = 180


def processor(kind, **parameters):
    return {"Type": kind, "Parameters": [{"ParameterName": name, "ParameterValue": value} for name, value in parameters.items()]}


def processing(*processors):
    return {"ProcessingConfiguration": {"Enabled": True, "Processors": list(processors)}}


def function(name, **parameters):
    return processor("Lambda", LambdaArn=f"arn:aws:lambda:us-east-1:000000000000:function:{name}", **parameters)


class Stream:
    """A delivery stream with objects under NAME/ok/ and errors under NAME/bad/."""

    def __init__(self, node, store, name):
        self.node, self.store, self.name, self.kind = node, store, name, None
        self.api = client("firehose", node.endpoint)
        self.bucket = {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{BUCKET}", "Prefix": f"{name}/ok/", "ErrorOutputPrefix": f"{name}/bad/"}

    def create(self, kind="ExtendedS3", source=None, **settings):
        self.kind = kind
        defaults = (self.bucket if kind == "ExtendedS3" else {"S3Configuration": self.bucket}) | ({} if kind == "Redshift" else HINTS)
        self.api.create_delivery_stream(DeliveryStreamName=self.name, **(source or {}), **{f"{kind}DestinationConfiguration": defaults | settings})

    def partitioned(self, query="{a: .a}", retry_s=300):
        self.create(
            Prefix=f"{self.name}/ok/!{{partitionKeyFromQuery:a}}/",
            DynamicPartitioningConfiguration={"Enabled": True, "RetryOptions": {"DurationInSeconds": retry_s}},
            **processing(LINES, processor("MetadataExtraction", MetadataExtractionQuery=query)),
        )

    def conversion(self, columns, deserializer=None):
        glue = client("glue", self.node.endpoint)
        glue.create_database(DatabaseInput={"Name": self.name})
        columns = [{"Name": name, "Type": kind} for name, kind in columns.items()]
        glue.create_table(DatabaseName=self.name, TableInput={"Name": "t", "StorageDescriptor": {"Columns": columns}})
        return {"DataFormatConversionConfiguration": {
            "SchemaConfiguration": {"RoleARN": ROLE, "DatabaseName": self.name, "TableName": "t"},
            "InputFormatConfiguration": {"Deserializer": deserializer or {"OpenXJsonSerDe": {}}},
        }}

    def update(self, **settings):
        self.api.update_destination(
            DeliveryStreamName=self.name, CurrentDeliveryStreamVersionId="1", DestinationId="destinationId-000000000001",
            **{f"{self.kind}DestinationUpdate": settings},
        )

    def command(self, verb, *words):
        done = levada("firehose", verb, self.name, *words, "--json", endpoint=self.node.endpoint, environment=self.store.environment)
        return json.loads(done.stdout)

    def put(self, *records):
        response = self.api.put_record_batch(DeliveryStreamName=self.name, Records=[{"Data": record} for record in records])
        assert response["FailedPutCount"] == 0
        self.command("flush")
        return self

    def drain(self):
        eventually(lambda: self.command("show")["waiting"] == 0, WAIT_S, lambda: self.command("show"))

    def refusal(self):
        return eventually(lambda: self.command("show")["refusal"], WAIT_S)["why"]

    def objects(self, folder="ok"):
        return self.store.bodies(f"{self.name}/{folder}/")

    def lines(self, folder="ok"):
        return sorted(line for body in self.objects(folder).values() for line in body.decode().splitlines())

    def failed(self):
        return sorted(base64.b64decode(json.loads(line)["rawData"]).decode() for line in self.lines("bad"))

    def rows(self):
        # Only the cluster suite installs it.
        import pyarrow.parquet

        return [row for body in self.objects().values() for row in pyarrow.parquet.read_table(io.BytesIO(body)).to_pylist()]


def keyed(*values):
    return [json.dumps({"a": value}) for value in values]


def kinesis_stream(kinesis, name, mode="ON_DEMAND"):
    kinesis.create_stream(StreamName=name, StreamModeDetails={"StreamMode": mode}, **({} if mode == "ON_DEMAND" else {"ShardCount": 1}))
    kinesis.get_waiter("stream_exists").wait(StreamName=name, WaiterConfig={"Delay": 1})
    return kinesis.describe_stream_summary(StreamName=name)["StreamDescriptionSummary"]["StreamARN"]


def channel(name, arn, kind="JSON", **storage):
    storage = {"BucketARN": ARN, "ExpectedBucketOwner": OWNER, "CompressionType": "GZIP", **storage}
    return {
        "ChannelName": name,
        "ServiceExecutionRoleARN": ROLE,
        "StreamConfigurationList": [{"StreamARN": arn, "RecordConfiguration": {"RecordFormatType": kind}}],
        "S3DestinationConfiguration": {"StorageConfiguration": storage, "DataFreshnessInSeconds": 1},
    }
