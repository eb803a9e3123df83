"""What queues, topics and streams say of their encryption is true where callers must prove who they are."""

import base64
import os

import pytest
from support.aws import eventually, refused
from support.functions import wanted
from support.guarded import BUCKET, KEYS, ROLE, User, fresh, guarded_cluster, may, may_not, queue, stream, table, topic
from support.keys import client
from support.kinesis import wait_active
from support.operate import levada

NO_KEY = "unavailable because this cluster has no master key. Set encryption.key_file"
SHARD = {"ShardId": "shardId-000000000000", "ShardIteratorType": "TRIM_HORIZON"}


@pytest.fixture(scope="module")
def sealed():
    with guarded_cluster(LEVADA_ENCRYPTION_KEY=base64.b64encode(os.urandom(32)).decode()) as cluster:
        yield cluster.nodes[0]


def attributes(node, url):
    return client(node, "sqs").get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]


def encrypt(node, arn, key):
    kinesis = client(node, "kinesis")
    kinesis.start_stream_encryption(StreamARN=arn, EncryptionType="KMS", KeyId=key)
    wait_active(kinesis, arn.split("/")[1])


def test_without_a_master_key_nothing_is_claimed_once_auth_is_enforced():
    with guarded_cluster(LEVADA_AUTH="report") as cluster:
        node = cluster.nodes[0]
        sqs, sns, kinesis, tables, firehose, video = (
            client(node, service) for service in ("sqs", "sns", "kinesis", "dynamodb", "firehose", "kinesisvideo")
        )
        named = {"KmsMasterKeyId": "alias/none"}
        (plain, _), (keyed, _), news, clicks = queue(node), queue(node, **named), topic(node, Attributes=named), stream(node)
        encrypt(node, clicks, "alias/none")
        tables.create_table(**table(TableName="items", SSESpecification={"Enabled": True}))
        own = {"DeliveryStreamEncryptionConfigurationInput": {"KeyType": "AWS_OWNED_CMK"}}
        firehose.create_delivery_stream(DeliveryStreamName="logs", S3DestinationConfiguration=BUCKET, **own)
        video.create_stream(StreamName="door")

        def claims():
            delivery = firehose.describe_delivery_stream(DeliveryStreamName="logs")["DeliveryStreamDescription"]
            sqs.send_message(QueueUrl=keyed, MessageBody="x")
            put = kinesis.put_record(StreamARN=clicks, PartitionKey="a", Data=b"x")
            read = kinesis.get_records(ShardIterator=kinesis.get_shard_iterator(StreamARN=clicks, **SHARD)["ShardIterator"])
            return [
                attributes(node, plain)["SqsManagedSseEnabled"] == "true",
                "KmsMasterKeyId" in attributes(node, keyed),
                "KmsMasterKeyId" in sns.get_topic_attributes(TopicArn=news)["Attributes"],
                kinesis.describe_stream_summary(StreamARN=clicks)["StreamDescriptionSummary"]["EncryptionType"] == "KMS",
                "EncryptionType" in put,
                "EncryptionType" in read["Records"][0],
                "SSEDescription" in tables.describe_table(TableName="items")["Table"],
                delivery["DeliveryStreamEncryptionConfiguration"]["Status"] == "ENABLED",
                "KmsKeyId" in video.describe_stream(StreamName="door")["StreamInfo"],
            ]

        assert all(claims())
        levada("auth", "mode", "enforce", endpoint=node.endpoint, environment=KEYS)
        assert not any(claims())

        read = {name: attributes(node, plain)[name] for name in ("SqsManagedSseEnabled", "VisibilityTimeout", "DelaySeconds")}
        assert sqs.create_queue(QueueName=plain.rsplit("/", 1)[1], Attributes=read)["QueueUrl"] == plain
        with refused("QueueAlreadyExists", "VisibilityTimeout"):
            sqs.create_queue(QueueName=plain.rsplit("/", 1)[1], Attributes=read | {"VisibilityTimeout": "31"})
        for asked in (named, {"SqsManagedSseEnabled": "true"}):
            with refused("InvalidAttributeValue", NO_KEY):
                sqs.create_queue(QueueName=fresh(), Attributes=asked)
            with refused("InvalidAttributeValue", NO_KEY):
                sqs.set_queue_attributes(QueueUrl=plain, Attributes=asked)
        with refused("InvalidParameter", NO_KEY):
            topic(node, Attributes=named)
        with refused("InvalidParameter", NO_KEY):
            sns.set_topic_attributes(TopicArn=news, AttributeName="KmsMasterKeyId", AttributeValue="alias/aws/sns")
        with refused("InvalidArgumentException", NO_KEY):
            encrypt(node, clicks, "alias/aws/kinesis")
        with refused("ValidationException", NO_KEY):
            tables.create_table(**table(SSESpecification={"Enabled": True}))
        with refused("InvalidArgumentException", NO_KEY):
            firehose.start_delivery_stream_encryption(DeliveryStreamName="logs", **own)
        with refused("InvalidArgumentException", NO_KEY):
            video.create_stream(StreamName=fresh(), KmsKeyId="alias/aws/kinesisvideo")
        sqs.set_queue_attributes(QueueUrl=keyed, Attributes={"KmsMasterKeyId": ""})


def uses(node, key):
    """For a queue, a topic and a stream with this key: the service, its errors' form, and each use with what it needs of the key."""
    named = {"KmsMasterKeyId": key}
    (url, _), news, clicks = queue(node, **named), topic(node, Attributes=named), stream(node)
    encrypt(node, clicks, key)
    at = client(node, "kinesis").get_shard_iterator(StreamARN=clicks, **SHARD)["ShardIterator"]
    both, makes, opens = {"GenerateDataKey", "Decrypt"}, {"GenerateDataKey"}, {"Decrypt"}
    record = {"PartitionKey": "a", "Data": b"x"}
    return [
        ("sqs", "KMS.{}Exception", both, lambda by: by.send_message(QueueUrl=url, MessageBody="x")),
        ("sqs", "KMS.{}Exception", both, lambda by: by.send_message_batch(QueueUrl=url, Entries=[{"Id": "a", "MessageBody": "x"}])),
        ("sqs", "KMS.{}Exception", opens, lambda by: by.receive_message(QueueUrl=url)),
        ("sns", "KMS{}", both, lambda by: by.publish(TopicArn=news, Message="x")),
        ("sns", "KMS{}", both, lambda by: by.publish_batch(TopicArn=news, PublishBatchRequestEntries=[{"Id": "a", "Message": "x"}])),
        ("kinesis", "KMS{}Exception", makes, lambda by: by.put_record(StreamARN=clicks, **record)),
        ("kinesis", "KMS{}Exception", makes, lambda by: by.put_records(StreamARN=clicks, Records=[record])),
        ("kinesis", "KMS{}Exception", opens, lambda by: by.get_records(ShardIterator=at)),
    ]


def test_a_named_key_must_be_there_and_usable(sealed):
    assert attributes(sealed, queue(sealed)[0])["SqsManagedSseEnabled"] == "true"
    kms, alias = client(sealed, "kms"), f"alias/{fresh()}"
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.create_alias(AliasName=alias, TargetKeyId=key)
    each = [(client(sealed, service), form, use) for service, form, _, use in uses(sealed, alias)]
    for change, problem in [
        (lambda: kms.disable_key(KeyId=key), "Disabled"),
        (lambda: kms.enable_key(KeyId=key), None),
        (lambda: kms.schedule_key_deletion(KeyId=key), "InvalidState"),
        (lambda: kms.delete_alias(AliasName=alias), "NotFound"),
    ]:
        change()
        for by, form, use in each:
            if problem is None:
                use(by)
                continue
            with refused(form.format(problem)):
                use(by)
    with refused("KMSNotFoundException"):
        encrypt(sealed, stream(sealed), alias)
    signer = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["Arn"]
    with refused("KMS.InvalidKeyUsageException"):
        client(sealed, "sqs").send_message(QueueUrl=queue(sealed, KmsMasterKeyId=signer)[0], MessageBody="x")


@pytest.mark.parametrize("has", [set(), {"Decrypt"}, {"GenerateDataKey"}, {"Decrypt", "GenerateDataKey"}], ids=lambda has: "+".join(sorted(has)))
def test_callers_need_their_permissions_on_a_named_key(sealed, has):
    key = client(sealed, "kms").create_key()["KeyMetadata"]["Arn"]
    via = {"StringLike": {"kms:ViaService": "*.us-east-1.amazonaws.com"}}
    ada = User(sealed, may("sqs:*", "sns:*", "kinesis:*"), *(may(f"kms:{one}", on=key, Condition=via) for one in has))
    for service, form, needs, use in uses(sealed, key):
        if needs <= has:
            use(ada(service))
            continue
        with refused(form.format("AccessDenied"), f"on resource: {key}"):
            use(ada(service))


def test_managed_keys_need_no_permission_but_obey_a_deny(sealed):
    ada = User(sealed, may("sqs:*", "sns:*", "kinesis:*"))
    bob = User(sealed, may("sqs:*", "sns:*", "kinesis:*"), may_not("kms:*"))
    by_arn = client(sealed, "kms").describe_key(KeyId="alias/aws/sns")["KeyMetadata"]["Arn"]
    for service, form, _, use in uses(sealed, "alias/aws/sqs") + uses(sealed, by_arn):
        use(ada(service))
        with refused(form.format("AccessDenied"), "explicit deny"):
            use(bob(service))


def test_no_other_way_reads_without_the_key(sealed):
    key, roots = client(sealed, "kms").create_key()["KeyMetadata"]["Arn"], client(sealed, "kinesis")
    clicks, (_, box) = stream(sealed, StreamModeDetails={"StreamMode": "ON_DEMAND"}), queue(sealed, KmsMasterKeyId=key)
    encrypt(sealed, clicks, key)
    ada = User(sealed, may("*"), may_not("kms:Decrypt"))
    code = ada("lambda").create_function(**wanted(fresh()))["FunctionArn"]
    for source in ({"EventSourceArn": box}, {"EventSourceArn": clicks, "StartingPosition": "LATEST"}):
        with refused("InvalidParameterValueException", "kms:Decrypt"):
            ada("lambda").create_event_source_mapping(FunctionName=code, **source)
    with refused("InvalidArgumentException", "kms:Decrypt"):
        ada("firehose").create_delivery_stream(
            DeliveryStreamName=fresh(),
            DeliveryStreamType="KinesisStreamAsSource",
            KinesisStreamSourceConfiguration={"KinesisStreamARN": clicks, "RoleARN": ROLE},
            S3DestinationConfiguration=BUCKET,
        )
    consumer = roots.register_stream_consumer(StreamARN=clicks, ConsumerName="reader")["Consumer"]["ConsumerARN"]
    on_stream = roots.create_queue(QueueName=fresh(), StreamConfigurationList=[{"StreamARN": clicks}])["QueueDescription"]["QueueARN"]
    eventually(lambda: roots.describe_stream_consumer(ConsumerARN=consumer)["ConsumerDescription"]["ConsumerStatus"] == "ACTIVE", 30)
    eventually(lambda: roots.describe_queue(QueueARN=on_stream)["QueueDescription"]["QueueStatus"] == "ACTIVE", 30)
    with refused("KMSAccessDeniedException"):
        ada("kinesis").subscribe_to_shard(ConsumerARN=consumer, ShardId=SHARD["ShardId"], StartingPosition={"Type": "LATEST"})
    with refused("KMSAccessDeniedException"):
        ada("kinesis").receive_queue_records(QueueARN=on_stream)
