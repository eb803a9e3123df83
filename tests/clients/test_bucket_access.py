"""Who may have a node use its object store key, and for which buckets."""

import json
from operator import itemgetter

import pytest
from botocore.exceptions import ClientError
from support.guarded import (
    ACCOUNT,
    ROLE,
    User,
    denied,
    fresh,
    guarded_cluster,
    may,
    may_not,
    policy,
)
from support.keys import client
from support.operate import levada

MANAGE = may("kinesisanalytics:*", "iam:PassRole")


@pytest.fixture(scope="module")
def node():
    with guarded_cluster(LEVADA_S3_BUCKETS=f"{ACCOUNT}:ours-*,444455556666:theirs") as cluster:
        yield cluster.nodes[0]


def create(analytics, bucket="ours-code", key="app.sql", role=ROLE):
    content = {"S3ContentLocation": {"BucketARN": f"arn:aws:s3:::{bucket}", "FileKey": key}}
    code = {"ApplicationCodeConfiguration": {"CodeContentType": "PLAINTEXT", "CodeContent": content}}
    return analytics.create_application(
        ApplicationName=fresh(), RuntimeEnvironment="FLINK-1_20", ServiceExecutionRole=role, ApplicationConfiguration=code
    )["ApplicationDetail"]["ApplicationName"]


def test_code_needs_get_object_for_the_caller_or_the_role(node):
    iam, name = client(node, "iam"), fresh()
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "kinesisanalytics.amazonaws.com"}}
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=policy(trust))["Role"]["Arn"]
    iam.put_role_policy(RoleName=name, PolicyName="read", PolicyDocument=policy(may("s3:GetObject")))
    user = User(node, MANAGE)
    analytics = user("kinesisanalyticsv2")
    with denied("s3:GetObject"):
        create(analytics)
    application = create(analytics, role=role)
    user.grant(may("s3:GetObject"), may_not("s3:*", on="arn:aws:s3:::ours-code/app.sql"))
    create(analytics, key="other.sql")
    with denied("s3:GetObject"):
        create(analytics, key="/app.sql")
    with denied("s3:GetObject"):
        analytics.start_application(ApplicationName=application)


def test_an_account_is_limited_to_its_buckets(node):
    with denied("s3.buckets"):
        create(client(node, "kinesisanalyticsv2"), "theirs")
    firehose, name = client(node, "firehose"), fresh()
    ours, theirs = ({"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{bucket}"} for bucket in ("ours-logs", "theirs"))
    for destination in (theirs, ours | {"S3BackupMode": "Enabled", "S3BackupConfiguration": theirs}):
        with denied("s3.buckets"):
            firehose.create_delivery_stream(DeliveryStreamName=name, ExtendedS3DestinationConfiguration=destination)
    firehose.create_delivery_stream(DeliveryStreamName=name, ExtendedS3DestinationConfiguration=ours)
    with denied("s3.buckets"):
        firehose.update_destination(
            DeliveryStreamName=name,
            CurrentDeliveryStreamVersionId="1",
            DestinationId="destinationId-000000000001",
            ExtendedS3DestinationUpdate=theirs,
        )


def test_an_external_store_is_reserved_for_the_operator_account_by_default():
    with guarded_cluster(LEVADA_S3_BUILT_IN="false") as cluster:
        [node] = cluster.nodes
        created = levada("auth", "root-key", "--account", "444455556666", "--json", endpoint=node.endpoint, environment={"LEVADA_DATA_DIR": str(node.data_dir)})
        key = itemgetter("access_key_id", "secret_access_key")(json.loads(created.stdout))
        role = ROLE.replace(ACCOUNT, "444455556666")
        destination = {"RoleARN": role, "BucketARN": "arn:aws:s3:::backups"}
        with denied("s3.buckets"):
            client(node, "firehose", key).create_delivery_stream(DeliveryStreamName="overwrite", ExtendedS3DestinationConfiguration=destination)
        with denied("s3.buckets"):
            create(client(node, "kinesisanalyticsv2", key), "backups", role=role)
        with pytest.raises(ClientError, match=r"s3\.buckets"):
            code = {"S3Bucket": "backups", "S3Key": "manifest"}
            client(node, "lambda", key).create_function(FunctionName="read", Runtime="python3.14", Handler="a.b", Role=role, Code=code)
        client(node, "firehose").create_delivery_stream(DeliveryStreamName="own", ExtendedS3DestinationConfiguration=destination | {"RoleARN": ROLE})
