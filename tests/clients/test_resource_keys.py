"""The KMS keys of objects and tables control access to them. The node has no master key, but declares an encrypted disk."""

import json

import pytest
import requests
from botocore.exceptions import ClientError
from support.aws import eventually, refused
from support.functions import package, wanted
from support.guarded import KEYS, ROLE, User, denied, fresh, guarded_cluster, may, may_not, policy, queue, stream, table
from support.keys import client
from support.kinesis import wait_active
from support.operate import levada

ITEM = {"id": {"S": "a"}}


@pytest.fixture(scope="module")
def node():
    with guarded_cluster(LEVADA_ENCRYPTION_DISK="true") as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def keyless(node):
    """A user who may do everything except use KMS."""
    return User(node, may("*"), may_not("kms:*"))


@pytest.fixture
def key(node):
    return client(node, "kms").create_key()["KeyMetadata"]["Arn"]


@pytest.fixture
def at(node):
    name = fresh()
    client(node, "s3").create_bucket(Bucket=name)
    return {"Bucket": name, "Key": "k"}


def set_default_key(s3, bucket, key, **more):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": key}, **more}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})


def upload_in_parts(s3, at, **encryption):
    upload = at | {"UploadId": s3.create_multipart_upload(**at, **encryption)["UploadId"]}
    etag = s3.upload_part(**upload, PartNumber=1, Body=package())["ETag"]
    return s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})


def copy_from_plain(s3, at, **encryption):
    source = at | {"Key": "plain"}
    return s3.copy_object(**at, CopySource=source, **encryption)


WRITES = {
    "put": lambda s3, at, **encryption: s3.put_object(**at, Body=package(), **encryption),
    "copy": copy_from_plain,
    "multipart": upload_in_parts,
}


def reads(s3, at):
    other = at | {"Key": "other", "ServerSideEncryption": "AES256"}
    part = at | {"Key": "other", "UploadId": s3.create_multipart_upload(**other)["UploadId"], "PartNumber": 1}
    return [
        lambda: s3.get_object(**at),
        lambda: s3.get_object(**at, Range="bytes=0-0"),
        lambda: s3.copy_object(**other, CopySource=at),
        lambda: s3.upload_part_copy(**part, CopySource=at),
    ]


@pytest.mark.parametrize("is_default", [False, True], ids=["object key", "bucket key"])
@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_an_objects_key_controls_reads_and_writes(node, keyless, key, at, write, is_default):
    s3, kms, alias = client(node, "s3"), client(node, "kms"), f"alias/{fresh()}"
    s3.put_object(Bucket=at["Bucket"], Key="plain", Body=package())
    kms.create_alias(AliasName=alias, TargetKeyId=key)
    encryption = {} if is_default else {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": alias}
    if is_default:
        set_default_key(s3, at["Bucket"], alias)
    with denied("kms:GenerateDataKey"):
        write(keyless("s3"), at, **encryption)
    assert write(s3, at, **encryption)["SSEKMSKeyId"] == key
    # The object retains its key.
    kms.delete_alias(AliasName=alias)
    s3.delete_bucket_encryption(Bucket=at["Bucket"])

    assert keyless("s3").head_object(**at)["SSEKMSKeyId"] == key
    for read in reads(keyless("s3"), at):
        with denied("kms:Decrypt"):
            read()
    for caller, status in [(keyless("s3"), 403), (s3, 200)]:
        assert requests.get(caller.generate_presigned_url("get_object", at), timeout=60).status_code == status
    with pytest.raises(ClientError, match="kms:Decrypt"):
        keyless("lambda").create_function(**wanted(fresh(), Code={"S3Bucket": at["Bucket"], "S3Key": at["Key"]}))

    kms.disable_key(KeyId=key)
    for read in reads(s3, at):
        with refused("KMS.DisabledException"):
            read()
    kms.enable_key(KeyId=key)
    for read in reads(s3, at):
        read()


def test_the_encryption_context_is_the_object_or_the_bucket(node, key, at):
    s3, arn = client(node, "s3"), f"arn:aws:s3:::{at['Bucket']}"
    context = {"kms:EncryptionContext:aws:s3:arn": f"{arn}/k", "kms:ViaService": "s3.us-east-1.amazonaws.com"}
    user = User(node, may("s3:*"), may("kms:*", on=key, Condition={"StringEquals": context}))("s3")
    set_default_key(s3, at["Bucket"], key)
    user.put_object(**at)
    set_default_key(s3, at["Bucket"], key, BucketKeyEnabled=True)
    user.get_object(**at)
    with denied("kms:GenerateDataKey"):
        user.put_object(**at)


def test_the_managed_key_obeys_a_deny_and_is_not_shared(node, keyless, at):
    s3 = client(node, "s3")
    assert s3.put_object(**at)["ServerSideEncryption"] == "AES256"
    created = levada("auth", "root-key", "--account", "444455556666", "--json", endpoint=node.endpoint, environment=KEYS)
    root = json.loads(created.stdout)
    other = client(node, "s3", (root["access_key_id"], root["secret_access_key"]))
    shared = may("s3:GetObject", on=f"arn:aws:s3:::{at['Bucket']}/*", Principal={"AWS": "444455556666"})
    s3.put_bucket_policy(Bucket=at["Bucket"], Policy=policy(shared))
    other.get_object(**at)
    user = User(node, may("s3:*"))("s3")
    user.put_object(**at, ServerSideEncryption="aws:kms")
    user.get_object(**at)
    for caller in (keyless("s3"), other):
        with denied("kms:Decrypt"):
            caller.get_object(**at)


def test_unapplied_and_invalid_encryption_is_rejected(node, key, at):
    for members, code in [
        ({"ServerSideEncryption": "aws:kms:dsse"}, "InvalidArgument"),
        ({"ServerSideEncryption": "aws:kms", "SSEKMSEncryptionContext": "eyJhIjoiYiJ9"}, "InvalidArgument"),
        ({"SSEKMSKeyId": key}, "InvalidArgument"),
        ({"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "alias/missing"}, "KMS.NotFoundException"),
    ]:
        with refused(code):
            client(node, "s3").put_object(**at, **members)


def test_a_delivery_stream_writes_with_the_buckets_key(node, keyless, key, at):
    s3, firehose, name = client(node, "s3"), client(node, "firehose"), fresh()
    set_default_key(s3, at["Bucket"], key)
    hints = {"IntervalInSeconds": 0, "SizeInMBs": 1}
    destination = {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{at['Bucket']}", "BufferingHints": hints}
    firehose.create_delivery_stream(DeliveryStreamName=name, S3DestinationConfiguration=destination)
    firehose.put_record(DeliveryStreamName=name, Record={"Data": b"secret"})
    (stored,) = eventually(lambda: s3.list_objects_v2(Bucket=at["Bucket"]).get("Contents"), 120)
    with denied("kms:Decrypt"):
        keyless("s3").get_object(Bucket=at["Bucket"], Key=stored["Key"])


def test_a_tables_key_controls_its_items_and_its_stream(node, keyless, key):
    tables, encryption = client(node, "dynamodb"), {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": key}
    with refused("ValidationException", "KMS validation error"):
        tables.create_table(**table(SSESpecification=encryption | {"KMSMasterKeyId": "alias/missing"}))
    changes = {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}
    created = tables.create_table(**table(SSESpecification=encryption, StreamSpecification=changes))["TableDescription"]
    name, arn, streams = created["TableName"], created["LatestStreamArn"], client(node, "dynamodbstreams")
    assert tables.list_tags_of_resource(ResourceArn=created["TableArn"])["Tags"] == []
    shard = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"][0]["ShardId"]
    start = streams.get_shard_iterator(StreamArn=arn, ShardId=shard, ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
    uses = [
        lambda by: by("dynamodb").put_item(TableName=name, Item=ITEM),
        lambda by: by("dynamodb").get_item(TableName=name, Key=ITEM),
        lambda by: by("dynamodb").scan(TableName=name),
        lambda by: by("dynamodb").batch_get_item(RequestItems={name: {"Keys": [ITEM]}}),
        lambda by: by("dynamodb").transact_get_items(TransactItems=[{"Get": {"TableName": name, "Key": ITEM}}]),
        lambda by: by("dynamodbstreams").get_records(ShardIterator=start),
    ]
    for use in uses:
        use(lambda service: client(node, service))
        with denied("kms:Decrypt"):
            use(keyless)
    function = keyless("lambda").create_function(**wanted(fresh()))["FunctionArn"]
    with refused("InvalidParameterValueException", "kms:Decrypt"):
        keyless("lambda").create_event_source_mapping(FunctionName=function, EventSourceArn=arn, StartingPosition="LATEST")
    client(node, "kms").disable_key(KeyId=key)
    for use in uses:
        with denied("disabled"):
            use(lambda service: client(node, service))
    tables.delete_table(TableName=name)


def test_removing_a_key_requires_the_key(node, keyless, key):
    url, _ = queue(node, KmsMasterKeyId=key)
    arn, group = stream(node), fresh()
    client(node, "kinesis").start_stream_encryption(StreamARN=arn, EncryptionType="KMS", KeyId=key)
    wait_active(client(node, "kinesis"), arn.split("/")[1])
    client(node, "logs").create_log_group(logGroupName=group, kmsKeyId=key)
    members = table(SSESpecification={"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": key})
    client(node, "dynamodb").create_table(**members)
    keyless("sqs").set_queue_attributes(QueueUrl=url, Attributes={"KmsMasterKeyId": key, "DelaySeconds": "1"})
    for remove in [
        lambda by: by("sqs").set_queue_attributes(QueueUrl=url, Attributes={"SqsManagedSseEnabled": "true"}),
        lambda by: by("kinesis").stop_stream_encryption(StreamARN=arn, EncryptionType="KMS", KeyId=key),
        lambda by: by("logs").disassociate_kms_key(logGroupName=group),
        lambda by: by("dynamodb").update_table(TableName=members["TableName"], SSESpecification={"Enabled": False}),
    ]:
        with pytest.raises(ClientError, match="Changing the key requires kms:Decrypt"):
            remove(keyless)
        remove(lambda service: client(node, service))


def test_a_disabled_key_stops_mappings_and_pipes(node, key):
    functions, pipes, sqs, name = client(node, "lambda"), client(node, "pipes"), client(node, "sqs"), fresh()
    (_, mapped), (url, source), (target_url, target) = queue(node, KmsMasterKeyId=key), queue(node, KmsMasterKeyId=key), queue(node)
    functions.create_function(**wanted(name))
    uuid = functions.create_event_source_mapping(FunctionName=name, EventSourceArn=mapped)["UUID"]
    pipes.create_pipe(Name=name, RoleArn=ROLE, Source=source, Target=target, DesiredState="STOPPED")
    sqs.send_message(QueueUrl=url, MessageBody="secret")
    client(node, "kms").disable_key(KeyId=key)
    pipes.start_pipe(Name=name)
    assert "KMS key" in functions.get_event_source_mapping(UUID=uuid).get("LastProcessingResult", "")
    eventually(lambda: "KMS key" in pipes.describe_pipe(Name=name).get("StateReason", ""), 60)
    assert "Messages" not in sqs.receive_message(QueueUrl=target_url)
    client(node, "kms").enable_key(KeyId=key)
    eventually(lambda: sqs.receive_message(QueueUrl=target_url, WaitTimeSeconds=1).get("Messages"), 120)
