"""Creates, updates and deletes the resource types of S3, Kinesis, Firehose, Glue, Flink applications and video."""

import json

import pytest
from botocore.exceptions import ClientError
from support.aws import arn_of, client, eventually, receive_all
from support.guarded import ACCOUNT, ROLE, fresh, may, may_not
from support.stacks import delete, deploy, outputs

TAGS = [{"Key": "team", "Value": "red"}]


def resource(kind, **properties):
    return {"Type": f"AWS::{kind}", "Properties": properties}


def arn(name):
    return {"Fn::GetAtt": [name, "Arn"]}


def missing():
    return pytest.raises(ClientError, match="NotFound|NoSuch")


class Stack:
    def __init__(self, endpoint):
        self.api, self.name = client("cloudformation", endpoint), fresh()

    def deploy(self, **resources):
        """Returns the `Ref` of each resource."""
        template = {"Resources": resources, "Outputs": {name: {"Value": {"Ref": name}} for name in resources}}
        return outputs(deploy(self.api, self.name, template))

    def delete(self):
        delete(self.api, self.name)


@pytest.fixture
def stack(endpoint):
    return Stack(endpoint)


def test_bucket_and_policy(stack, endpoint, sqs, queue):
    def policy(action):
        statement = may_not(action, on={"Fn::Sub": "${Files.Arn}/*"}, Principal="*", Condition={"Bool": {"aws:SecureTransport": "false"}})
        return resource("S3::BucketPolicy", Bucket={"Ref": "Files"}, PolicyDocument={"Statement": [statement]})

    s3, key_filter = client("s3", endpoint), {"S3Key": {"Rules": [{"Name": "prefix", "Value": "a&b/"}]}}
    bucket = resource(
        "S3::Bucket",
        AccessControl="Private",
        BucketEncryption={"ServerSideEncryptionConfiguration": [{"ServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}]},
        VersioningConfiguration={"Status": "Suspended"},
        PublicAccessBlockConfiguration={"BlockPublicPolicy": "true"},
        OwnershipControls={"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]},
        CorsConfiguration={"CorsRules": [{"AllowedMethods": ["GET", "PUT"], "AllowedOrigins": ["*"], "MaxAge": "60"}]},
        LifecycleConfiguration={"Rules": [
            {"Status": "Enabled", "NoncurrentVersionExpiration": {"NoncurrentDays": 30}},
            {"Status": "Enabled", "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}},
            {"Status": "Enabled", "Prefix": "tmp/", "ExpirationInDays": 7},
        ]},
        NotificationConfiguration={
            "QueueConfigurations": [{"Event": "s3:ObjectCreated:*", "Queue": arn_of(sqs, queue), "Filter": key_filter}],
            "EventBridgeConfiguration": {"EventBridgeEnabled": True},
        },
        Tags=TAGS,
    )
    name = stack.deploy(Files=bucket, Policy=policy("s3:*"))["Files"]
    assert "VersioningConfiguration" in str(stack.api.describe_stack_events(StackName=stack.name))
    assert s3.get_bucket_tagging(Bucket=name)["TagSet"] == TAGS
    assert s3.get_bucket_cors(Bucket=name)["CORSRules"][0]["MaxAgeSeconds"] == 60
    assert s3.get_public_access_block(Bucket=name)["PublicAccessBlockConfiguration"]["BlockPublicPolicy"]
    _, rule = s3.get_bucket_lifecycle_configuration(Bucket=name)["Rules"]
    assert (rule["Filter"], rule["Expiration"]) == ({"Prefix": "tmp/"}, {"Days": 7})
    assert "EventBridgeConfiguration" in s3.get_bucket_notification_configuration(Bucket=name)
    s3.put_object(Bucket=name, Key="a&b/1", Body=b"x")
    eventually(lambda: "ObjectCreated:Put" in receive_all(sqs, queue, 1)[-1]["Body"])

    assert stack.deploy(Files=resource("S3::Bucket"), Policy=policy("s3:GetObject"))["Files"] == name
    assert "s3:GetObject" in s3.get_bucket_policy(Bucket=name)["Policy"]
    assert s3.get_public_access_block(Bucket=name)["PublicAccessBlockConfiguration"]["RestrictPublicBuckets"]
    assert list(s3.get_bucket_notification_configuration(Bucket=name)) == ["ResponseMetadata"]
    for get in (s3.get_bucket_tagging, s3.get_bucket_cors, s3.get_bucket_lifecycle_configuration):
        with missing():
            get(Bucket=name)

    s3.put_bucket_notification_configuration(Bucket=name, NotificationConfiguration={"EventBridgeConfiguration": {}})
    stack.deploy(Files=resource("S3::Bucket", Tags=TAGS))
    assert "EventBridgeConfiguration" in s3.get_bucket_notification_configuration(Bucket=name)
    with missing():
        s3.get_bucket_policy(Bucket=name)

    with pytest.raises(AssertionError, match="not empty"):
        stack.delete()
    s3.delete_object(Bucket=name, Key="a&b/1")
    stack.delete()
    with missing():
        s3.list_objects_v2(Bucket=name)


def test_stream_consumer_and_policy(stack, kinesis):
    def deploy(action, tags, **properties):
        document = {"Version": "2012-10-17", "Statement": [may(action, on=arn("Stream"), Principal={"AWS": "444455556666"})]}
        refs = stack.deploy(
            Stream=resource("Kinesis::Stream", Tags=tags, **properties),
            Consumer=resource("Kinesis::StreamConsumer", ConsumerName="app", StreamARN=arn("Stream"), Tags=tags),
            Policy=resource("Kinesis::ResourcePolicy", ResourceArn=arn("Stream"), ResourcePolicy=document),
        )
        assert action in kinesis.get_resource_policy(ResourceARN=refs["Policy"])["Policy"]
        assert kinesis.list_tags_for_resource(ResourceARN=refs["Consumer"])["Tags"] == tags
        assert kinesis.list_tags_for_stream(StreamName=refs["Stream"])["Tags"] == tags
        return kinesis.describe_stream_summary(StreamName=refs["Stream"])["StreamDescriptionSummary"]

    def settings(stream):
        metrics = stream["EnhancedMonitoring"][0]["ShardLevelMetrics"]
        return stream["OpenShardCount"], stream["RetentionPeriodHours"], stream["EncryptionType"], stream["MaxRecordSizeInKiB"], metrics

    encryption = {"EncryptionType": "KMS", "KeyId": "alias/aws/kinesis"}
    first = deploy(
        "kinesis:PutRecord", [], ShardCount="1", RetentionPeriodHours=48, StreamEncryption=encryption,
        MaxRecordSizeInKiB=2048, DesiredShardLevelMetrics=["IncomingBytes"],
    )
    assert settings(first) == (1, 48, "KMS", 2048, ["IncomingBytes"])
    assert settings(deploy("kinesis:GetRecords", TAGS, ShardCount=3)) == (3, 24, "NONE", 1024, [])
    with pytest.raises(AssertionError, match="UPDATE_ROLLBACK_COMPLETE"):
        deploy("kinesis:GetRecords", [], ShardCount=2, RetentionPeriodHours=1)
    assert kinesis.describe_stream_summary(StreamName=first["StreamName"])["StreamDescriptionSummary"]["OpenShardCount"] == 3
    updated = deploy("kinesis:GetRecords", [], WarmThroughputMiBps=5, RecordDistributionStrategy="AUTO")
    assert (updated["StreamARN"], updated["RecordDistributionStrategy"]) == (first["StreamARN"], "AUTO")
    assert deploy("kinesis:GetRecords", [], ShardCount=3)["StreamModeDetails"] == {"StreamMode": "PROVISIONED"}
    replacement = deploy("kinesis:GetRecords", [], ShardCount=1, Name=fresh())
    stack.delete()
    for stream in (first, replacement):
        with missing():
            kinesis.describe_stream_summary(StreamName=stream["StreamName"])


def test_stream_queue_and_channel(stack, kinesis):
    storage = {"BucketARN": "arn:aws:s3:::archive", "ExpectedBucketOwner": ACCOUNT, "CompressionType": "GZIP"}
    source = {"StreamARN": arn("Stream")}
    for seconds, tags in [(60, []), (120, TAGS)]:
        refs = stack.deploy(
            Stream=resource("Kinesis::Stream"),
            Queue=resource(
                "Kinesis::Queue",
                StreamConfigurationList=[source | {"StartingPosition": {"Type": "LATEST"}}],
                QueueAttributes={"VisibilityTimeoutSeconds": seconds},
                Tags=tags,
            ),
            Channel=resource(
                "Kinesis::Channel",
                ServiceExecutionRoleARN=ROLE,
                StreamConfigurationList=[source | {"RecordConfiguration": {"RecordFormatType": "JSON"}}],
                S3DestinationConfiguration={"StorageConfiguration": storage, "DataFreshnessInSeconds": str(seconds)},
                Tags=tags,
            ),
        )
        queue = kinesis.describe_queue(QueueARN=refs["Queue"])["QueueDescription"]
        channel = kinesis.describe_channel(ChannelARN=refs["Channel"])["ChannelDescription"]
        assert queue["QueueAttributes"]["VisibilityTimeoutSeconds"] == seconds
        assert channel["S3DestinationConfiguration"]["DataFreshnessInSeconds"] == seconds
    stack.delete()
    with missing():
        kinesis.describe_stream_summary(StreamName=refs["Stream"])


def test_delivery_stream_with_a_glue_table(stack, endpoint):
    firehose, glue, s3 = (client(service, endpoint) for service in ("firehose", "glue", "s3"))

    def deliver(column, **settings):
        table = {"Parameters": {"compressed": False}, "StorageDescriptor": {"Columns": [{"Name": column, "Type": "int"}]}}
        destination = {"BucketARN": arn("Files"), "RoleARN": ROLE, "BufferingHints": {"SizeInMBs": "64", "IntervalInSeconds": 0}}
        refs = stack.deploy(
            Files=resource("S3::Bucket"),
            Database=resource("Glue::Database", CatalogId={"Ref": "AWS::AccountId"}, DatabaseInput={"Description": column}),
            Table=resource("Glue::Table", CatalogId=ACCOUNT, DatabaseName={"Ref": "Database"}, TableInput=table),
            Stream=resource("KinesisFirehose::DeliveryStream", ExtendedS3DestinationConfiguration=destination | settings),
        )
        assert glue.get_database(Name=refs["Database"])["Database"]["Description"] == column
        assert glue.get_table(DatabaseName=refs["Database"], Name=refs["Table"])["Table"]["StorageDescriptor"] == table["StorageDescriptor"]
        firehose.put_record(DeliveryStreamName=refs["Stream"], Record={"Data": json.dumps({column: 1})})
        (item,) = eventually(lambda: s3.list_objects_v2(Bucket=refs["Files"]).get("Contents"), 90)
        body = s3.get_object(Bucket=refs["Files"], Key=item["Key"])["Body"].read()
        s3.delete_object(Bucket=refs["Files"], Key=item["Key"])
        return refs, item["Key"], body

    conversion = {
        "SchemaConfiguration": {"RoleARN": ROLE, "DatabaseName": {"Ref": "Database"}, "TableName": {"Ref": "Table"}},
        "InputFormatConfiguration": {"Deserializer": {"OpenXJsonSerDe": {}}},
        "OutputFormatConfiguration": {"Serializer": {"ParquetSerDe": {}}},
    }
    refs, key, body = deliver("a", Prefix="rows/", DataFormatConversionConfiguration=conversion, CloudWatchLoggingOptions={"Enabled": True})
    assert key.startswith("rows/") and body.startswith(b"PAR1")
    updated, key, body = deliver("b")
    assert (updated, key[:2], body) == (refs, "20", b'{"b": 1}')
    stack.delete()
    with missing():
        firehose.describe_delivery_stream(DeliveryStreamName=refs["Stream"])
    with missing():
        glue.get_database(Name=refs["Database"])


@pytest.mark.parametrize(("kind", "default_interval"), [("S3", 300), ("ExtendedS3", 300), ("Splunk", 60)])
def test_omitted_buffering_hint_gets_its_default(stack, endpoint, kind, default_interval):
    firehose = client("firehose", endpoint)
    for hints in [{"IntervalInSeconds": 0}, {"SizeInMBs": 2}]:
        settings = {"BucketARN": "arn:aws:s3:::logs", "RoleARN": ROLE, "BufferingHints": hints}
        if kind == "Splunk":
            collector = {"HECEndpoint": endpoint, "HECEndpointType": "Raw", "HECToken": "token"}
            settings = collector | {"BufferingHints": hints, "S3Configuration": settings}
        stream = resource("KinesisFirehose::DeliveryStream", **{f"{kind}DestinationConfiguration": settings})
        response = firehose.describe_delivery_stream(DeliveryStreamName=stack.deploy(Stream=stream)["Stream"])
        destination = response["DeliveryStreamDescription"]["Destinations"][0][f"{kind}DestinationDescription"]
        assert destination["BufferingHints"] == {"SizeInMBs": 5, "IntervalInSeconds": default_interval} | hints
        if kind == "Splunk":
            bucket = destination["S3DestinationDescription"]
            assert bucket["BufferingHints"] == {"SizeInMBs": 5, "IntervalInSeconds": 300} | hints
    stack.delete()


@pytest.mark.parametrize("kind", ["HttpEndpoint", "Amazonopensearchservice", "Elasticsearch", "Splunk", "Redshift"])
def test_other_destinations(stack, endpoint, kind):
    settings = {
        "HttpEndpoint": {"EndpointConfiguration": {"Url": endpoint}},
        "Splunk": {"HECEndpoint": endpoint, "HECEndpointType": "Raw", "HECToken": "token"},
        "Redshift": {
            "RoleARN": ROLE, "ClusterJDBCURL": endpoint.replace("http", "jdbc:redshift") + "/db",
            "CopyCommand": {"DataTableName": "t"}, "Username": "user", "Password": "password",
        },
    }.get(kind, {"RoleARN": ROLE, "ClusterEndpoint": endpoint, "IndexName": "logs"})
    encrypted = {"DeliveryStreamEncryptionConfigurationInput": {"KeyType": "AWS_OWNED_CMK"}, "Tags": TAGS}
    for bucket, properties in [("arn:aws:s3:::first", encrypted), ("arn:aws:s3:::second", {})]:
        destination = {f"{kind}DestinationConfiguration": settings | {"S3Configuration": {"BucketARN": bucket, "RoleARN": ROLE}}}
        name = stack.deploy(Stream=resource("KinesisFirehose::DeliveryStream", **destination, **properties))["Stream"]
        stream = client("firehose", endpoint).describe_delivery_stream(DeliveryStreamName=name)["DeliveryStreamDescription"]
        assert stream["Destinations"][0][f"{kind}DestinationDescription"]["S3DestinationDescription"]["BucketARN"] == bucket
        assert (stream["DeliveryStreamEncryptionConfiguration"]["Status"] == "ENABLED") == bool(properties)
    stack.delete()


def test_flink_application(stack, endpoint):
    analytics = client("kinesisanalyticsv2", endpoint)
    custom = {"FlinkApplicationConfiguration": {"ParallelismConfiguration": {"ConfigurationType": "CUSTOM", "Parallelism": "4"}}}
    for sql, settings, parallelism in [("INSERT INTO a SELECT 1", custom, 4), ("INSERT INTO a SELECT 2", {}, 1)]:
        code = {"ApplicationCodeConfiguration": {"CodeContentType": "PLAINTEXT", "CodeContent": {"TextContent": sql}}}
        name = stack.deploy(
            App=resource("KinesisAnalyticsV2::Application", RuntimeEnvironment="FLINK-1_20", ServiceExecutionRole=ROLE, ApplicationConfiguration=code | settings),
            Logging=resource("KinesisAnalyticsV2::ApplicationCloudWatchLoggingOption", ApplicationName={"Ref": "App"}, CloudWatchLoggingOption={"LogStreamARN": sql}),
        )["App"]
        found = analytics.describe_application(ApplicationName=name)["ApplicationDetail"]["ApplicationConfigurationDescription"]
        assert found["ApplicationCodeConfigurationDescription"]["CodeContentDescription"]["TextContent"] == sql
        assert found["FlinkApplicationConfigurationDescription"]["ParallelismConfigurationDescription"]["Parallelism"] == parallelism
    stack.delete()
    with missing():
        analytics.describe_application(ApplicationName=name)


def test_video_stream(stack, endpoint):
    video = client("kinesisvideo", endpoint)
    for hours, device, tags in [(2, "door", []), (24, "gate", TAGS), (1, "gate", [])]:
        name = stack.deploy(Camera=resource("KinesisVideo::Stream", DataRetentionInHours=hours, DeviceName=device, Tags=tags))["Camera"]
        stream = video.describe_stream(StreamName=name)["StreamInfo"]
        assert (stream["DataRetentionInHours"], stream["DeviceName"]) == (hours, device)
        assert len(video.list_tags_for_stream(StreamName=name)["Tags"]) == len(tags)
    stack.delete()
    with missing():
        video.describe_stream(StreamName=name)
