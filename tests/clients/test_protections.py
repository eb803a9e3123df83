"""A request for a protection is applied or rejected, and no response reports one that is absent."""

import json
import tomllib

import pytest
from botocore.exceptions import ClientError
from support.aws import refused
from support.boto import client as open_client
from support.functions import package, wanted
from support.guarded import ACCOUNT, BUCKET, KEYS, ROLE, fresh, guarded_cluster, may, policy, stream, table, topic
from support.keys import client
from support.nodes import ROOT, binary, free_ports
from support.operate import levada
from support.programs import Program
from support.stacks import delete, deploy, events, physical_ids, queue, resource, template

from codegen import ledger, protections
from codegen.config import ConfigError
from codegen.model import Model

NOT_APPLIED = "is not supported when authentication is enforced"
NOT_RECOVERABLE = "Only a node started with --dev"
NOT_ENCRYPTED = "encryption.disk = true"
KEY = f"arn:aws:kms:us-east-1:{ACCOUNT}:key/11111111-2222-3333-4444-555555555555"
VPC = {"SubnetIds": ["subnet-1"], "SecurityGroupIds": ["sg-1"]}
VERSIONED = {"VersioningConfiguration": {"Status": "Enabled"}}
RECOVERY = {"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True}}
ENCRYPTED = {
    "BucketEncryption": {
        "ServerSideEncryptionConfiguration": [{"ServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}]
    }
}
DEFAULT_ENCRYPTION = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
FUNCTION = {"Role": ROLE, "Runtime": "python3.12", "Handler": "index.handler", "Code": {"ZipFile": "pass"}}
TABLE = {name: value for name, value in table().items() if name != "TableName"}


def data_protection(operation):
    identifiers = ["arn:aws:dataprotection::aws:data-identifier/EmailAddress"]
    statement = {"DataDirection": "Inbound", "Principal": ["*"], "DataIdentifier": identifiers, "Operation": operation}
    return {"Name": "pii", "Version": "2021-06-01", "Statement": [statement]}


DENY = data_protection({"Deny": {}})


@pytest.fixture(scope="module")
def node():
    """Enforces authentication, and stores data in plaintext."""
    with guarded_cluster() as cluster:
        yield cluster.nodes[0]


def new_bucket(s3):
    name = fresh()
    s3.create_bucket(Bucket=name)
    return name


@pytest.mark.parametrize("operation", [{"Deny": {}}, {"Deidentify": {"MaskConfig": {}}}], ids=lambda each: [*each][0])
def test_a_data_protection_policy_is_rejected(node, operation):
    sns, arn, document = client(node, "sns"), topic(node), json.dumps(data_protection(operation))
    with refused("InvalidParameter", NOT_APPLIED):
        sns.put_data_protection_policy(ResourceArn=arn, DataProtectionPolicy=document)
    with refused("InvalidParameter", NOT_APPLIED):
        sns.create_topic(Name=fresh(), DataProtectionPolicy=document)
    sns.put_data_protection_policy(ResourceArn=arn, DataProtectionPolicy="")


def test_buckets_reject_encryption_on_a_plaintext_disk(node):
    s3 = client(node, "s3")
    at = {"Bucket": new_bucket(s3), "Key": "k"}
    with refused("InvalidArgument", NOT_ENCRYPTED):
        s3.put_bucket_encryption(Bucket=at["Bucket"], ServerSideEncryptionConfiguration=DEFAULT_ENCRYPTION)
    with refused("ServerSideEncryptionConfigurationNotFoundError", status=404):
        s3.get_bucket_encryption(Bucket=at["Bucket"])
    assert "ServerSideEncryption" not in s3.put_object(**at)
    for algorithm in ("AES256", "aws:kms", "aws:kms:dsse"):
        for write, more in [(s3.put_object, {}), (s3.create_multipart_upload, {}), (s3.copy_object, {"CopySource": at})]:
            with refused("InvalidArgument", NOT_ENCRYPTED):
                write(**at, **more, ServerSideEncryption=algorithm)


def test_a_new_bucket_blocks_public_policies(node):
    s3 = client(node, "s3")
    name = new_bucket(s3)
    public = policy(may("s3:GetObject", on=f"arn:aws:s3:::{name}/*", Principal="*"))
    assert list(s3.get_public_access_block(Bucket=name)["PublicAccessBlockConfiguration"].values()) == [True] * 4
    with refused("AccessDenied", "BlockPublicPolicy", 403):
        s3.put_bucket_policy(Bucket=name, Policy=public)
    s3.delete_public_access_block(Bucket=name)
    s3.put_bucket_policy(Bucket=name, Policy=public)


def test_unsigned_code_is_rejected_under_the_policy_enforce(node):
    functions, name = client(node, "lambda"), fresh()
    publishers = {"SigningProfileVersionArns": [f"arn:aws:signer:us-east-1:{ACCOUNT}:/signing-profiles/a/0123456789"]}
    arn = functions.create_code_signing_config(AllowedPublishers=publishers)["CodeSigningConfig"]["CodeSigningConfigArn"]
    functions.create_function(**wanted(name, CodeSigningConfigArn=arn))
    layer = functions.publish_layer_version(LayerName=name, Content={"ZipFile": package()})["LayerVersionArn"]
    strict = {"UntrustedArtifactOnDeployment": "Enforce"}
    functions.update_code_signing_config(CodeSigningConfigArn=arn, CodeSigningPolicies=strict)
    for deployment in [
        lambda: functions.create_function(**wanted(fresh(), CodeSigningConfigArn=arn)),
        lambda: functions.update_function_code(FunctionName=name, ZipFile=package("changed = True")),
        lambda: functions.update_function_configuration(FunctionName=name, Layers=[layer]),
    ]:
        with refused("CodeVerificationFailedException", arn):
            deployment()
    functions.update_function_configuration(FunctionName=name, Timeout=9)
    functions.delete_function_code_signing_config(FunctionName=name)
    functions.update_function_code(FunctionName=name, ZipFile=package("changed = True"))


def test_a_recipient_never_gets_a_plaintext(node):
    kms = client(node, "kms")
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    recipient = {"KeyEncryptionAlgorithm": "RSAES_OAEP_SHA_256", "AttestationDocument": b"document"}
    blob = kms.generate_data_key(KeyId=key, KeySpec="AES_256")["CiphertextBlob"]
    with refused("UnsupportedOperationException", "Recipient"):
        kms.generate_data_key(KeyId=key, KeySpec="AES_256", Recipient=recipient)
    with refused("UnsupportedOperationException", "Recipient"):
        kms.decrypt(CiphertextBlob=blob, Recipient=recipient)


def delivery_stream(**destination):
    return {"DeliveryStreamName": fresh(), "ExtendedS3DestinationConfiguration": BUCKET | destination}


BUCKET_KEY = {"EncryptionConfiguration": {"KMSEncryptionConfig": {"AWSKMSKeyARN": KEY}}}
LAKE_FORMATION = [{"Principal": {"DataLakePrincipalIdentifier": ROLE}, "Permissions": ["SELECT"]}]
UNAPPLIED = {
    "function VPC": ("lambda", "create_function", wanted(fresh(), VpcConfig=VPC)),
    "function key": ("lambda", "update_function_configuration", {"FunctionName": "f", "KMSKeyArn": KEY}),
    "code key": ("lambda", "update_function_code", {"FunctionName": "f", "ZipFile": package(), "SourceKMSKeyArn": KEY}),
    "mapping key": ("lambda", "create_event_source_mapping", {"FunctionName": "f", "KMSKeyArn": KEY}),
    "tenant": ("lambda", "invoke", {"FunctionName": "f", "TenantId": "a"}),
    "MFA": ("sts", "get_session_token", {"SerialNumber": "GAHT12345678", "TokenCode": "000000"}),
    "destination key": ("firehose", "create_delivery_stream", delivery_stream(**BUCKET_KEY)),
    "backup key": ("firehose", "create_delivery_stream", delivery_stream(S3BackupConfiguration=BUCKET | BUCKET_KEY)),
    "video key": ("kinesisvideo", "create_stream", {"StreamName": fresh(), "KmsKeyId": KEY}),
    "Lake Formation": (
        "glue",
        "create_database",
        {"DatabaseInput": {"Name": "a", "CreateTableDefaultPermissions": LAKE_FORMATION}},
    ),
}


@pytest.mark.parametrize(("service", "action", "members"), UNAPPLIED.values(), ids=UNAPPLIED)
def test_an_unapplied_protection_against_readers_is_rejected(node, service, action, members):
    with pytest.raises(ClientError, match=NOT_APPLIED):
        getattr(client(node, service), action)(**members)


def test_values_that_request_nothing_are_accepted(node):
    no_vpc = {"SubnetIds": [], "SecurityGroupIds": [], "Ipv6AllowedForDualStack": False}
    client(node, "lambda").create_function(**wanted(fresh(), VpcConfig=no_vpc, KMSKeyArn=""))
    unencrypted = delivery_stream(EncryptionConfiguration={"NoEncryptionConfig": "NoEncryption"})
    client(node, "firehose").create_delivery_stream(**unencrypted)
    tables, members = client(node, "dynamodb"), table(SSESpecification={"Enabled": False})
    tables.create_table(**members)
    off = {"PointInTimeRecoveryEnabled": False, "RecoveryPeriodInDays": 7}
    tables.update_continuous_backups(TableName=members["TableName"], PointInTimeRecoverySpecification=off)
    resources = template(
        Bucket=resource("AWS::S3::Bucket", VersioningConfiguration={"Status": "Suspended"}),
        Table=resource("AWS::DynamoDB::Table", **TABLE, PointInTimeRecoverySpecification={k: str(off[k]) for k in off}),
    )
    deploy(client(node, "cloudformation"), fresh(), resources)


def test_a_channel_checks_the_expected_bucket_owner(node):
    arn, name = stream(node, StreamModeDetails={"StreamMode": "ON_DEMAND"}), new_bucket(client(node, "s3"))

    def create(owner):
        storage = {"BucketARN": f"arn:aws:s3:::{name}", "ExpectedBucketOwner": owner, "CompressionType": "NONE"}
        client(node, "kinesis").create_channel(
            ChannelName=fresh(),
            ServiceExecutionRoleARN=ROLE,
            StreamConfigurationList=[{"StreamARN": arn, "RecordConfiguration": {"RecordFormatType": "JSON"}}],
            S3DestinationConfiguration={"StorageConfiguration": storage},
        )

    with refused("AccessDeniedException", "ExpectedBucketOwner"):
        create("444455556666")
    create(ACCOUNT)


PROPERTIES = {
    "versioning": (resource("AWS::S3::Bucket", **VERSIONED), NOT_RECOVERABLE),
    "recovery": (resource("AWS::DynamoDB::Table", **TABLE, **RECOVERY), NOT_RECOVERABLE),
    "encryption": (resource("AWS::S3::Bucket", **ENCRYPTED), NOT_ENCRYPTED),
    "data protection": (resource("AWS::SNS::Topic", DataProtectionPolicy=DENY), NOT_APPLIED),
    "signing": (resource("AWS::Lambda::Function", **FUNCTION, CodeSigningConfigArn="arn"), NOT_APPLIED),
    "VPC": (resource("AWS::Lambda::Function", **FUNCTION, VpcConfig={"SubnetIds": [{"Ref": "Other"}]}), NOT_APPLIED),
    "video key": (resource("AWS::KinesisVideo::Stream", KmsKeyId=KEY), NOT_APPLIED),
}


@pytest.mark.parametrize(("definition", "message"), PROPERTIES.values(), ids=PROPERTIES)
def test_a_stack_with_an_unapplied_protection_is_rejected(node, definition, message):
    with refused("ValidationError", message):
        deploy(client(node, "cloudformation"), fresh(), template(StagingBucket=definition, Other=queue()))


def test_only_a_development_node_accepts_a_protection_against_loss(endpoint, tmp_path):
    def enable_recovery(endpoint):
        tables, members = open_client("dynamodb", endpoint), table()
        tables.create_table(**members)
        response = tables.update_continuous_backups(TableName=members["TableName"], **RECOVERY)
        return response["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]["PointInTimeRecoveryStatus"]

    versioned = template(Files=resource("AWS::S3::Bucket", **VERSIONED))
    with refused("ValidationException", NOT_RECOVERABLE):
        enable_recovery(endpoint)
    with refused("ValidationError", NOT_RECOVERABLE):
        deploy(open_client("cloudformation", endpoint), fresh(), versioned)
    [port] = free_ports(1)
    environment = {"TMPDIR": str(tmp_path), "LEVADA_RUN_FUNCTIONS": "false"}
    dev = Program([binary(), "serve", "--dev", f"--port={port}"], tmp_path / "log", env=environment, cwd=tmp_path)
    try:
        dev.says("Ready.\n")
        assert enable_recovery(f"http://127.0.0.1:{port}") == "ENABLED"
        deploy(open_client("cloudformation", f"http://127.0.0.1:{port}"), fresh(), versioned)
    finally:
        dev.kill()


def test_a_stack_sets_the_ttl_of_a_table(node):
    stacks, name = client(node, "cloudformation"), fresh()
    for attribute in ("expires", "ends", None):
        ttl = {"TimeToLiveSpecification": {"AttributeName": attribute, "Enabled": True}} if attribute else {}
        deploy(stacks, name, template(Table=resource("AWS::DynamoDB::Table", **TABLE, **ttl)))
        described = client(node, "dynamodb").describe_time_to_live(TableName=physical_ids(stacks, name)["Table"])
        assert described["TimeToLiveDescription"].get("AttributeName") == attribute


def test_a_stack_turns_off_the_dropping_of_recursive_invocations(node):
    stacks, name = client(node, "cloudformation"), fresh()
    for more, expected in [({"RecursiveLoop": "Allow"}, "Allow"), ({}, "Terminate")]:
        deploy(stacks, name, template(Function=resource("AWS::Lambda::Function", **FUNCTION, FunctionName=name, **more)))
        assert client(node, "lambda").get_function_recursion_config(FunctionName=name)["RecursiveLoop"] == expected


@pytest.mark.parametrize(
    ("bucket_id", "companion"),
    [("StagingBucket", "CdkBootstrapVersion"), ("SamCliSourceBucket", "SamCliSourceBucketBucketPolicy")],
)
def test_an_artifact_bucket_deploys_and_reports_no_protection(node, bucket_id, companion):
    stacks, s3, name = client(node, "cloudformation"), client(node, "s3"), fresh()
    is_sam = bucket_id.startswith("Sam")
    tags = [{"Key": "ManagedStackSource", "Value": "AwsSamCli" if is_sam else "other"}]
    bucket = resource("AWS::S3::Bucket", **VERSIONED, **ENCRYPTED, Tags=tags)
    deploy(stacks, name, template(**{bucket_id: bucket, companion: queue()}))
    for property_name in ("VersioningConfiguration", "BucketEncryption"):
        assert f"{property_name} (this protection is not applied)" in str(events(stacks, name))
    at = {"Bucket": physical_ids(stacks, name)[bucket_id]}
    assert "Status" not in s3.get_bucket_versioning(**at)
    with refused("ServerSideEncryptionConfigurationNotFoundError", status=404):
        s3.get_bucket_encryption(**at)
    assert "ServerSideEncryption" not in s3.put_object(**at, Key="k", **({"ServerSideEncryption": "AES256"} if is_sam else {}))
    with refused("InvalidArgument", NOT_ENCRYPTED):
        s3.put_object(**at, Key="k", ServerSideEncryption="aws:kms" if is_sam else "AES256")


def test_stored_protections_are_hidden_and_their_stacks_remain_updatable():
    def resources(timeout, name="first", **more):
        key = {"DeliveryStreamEncryptionConfigurationInput": {"KeyType": "CUSTOMER_MANAGED_CMK", "KeyARN": KEY}}
        destination = BUCKET | {"Prefix": f"{timeout}/", "S3BackupMode": "Enabled", "S3BackupConfiguration": BUCKET | BUCKET_KEY}
        return template(
            Function=resource("AWS::Lambda::Function", **FUNCTION, FunctionName="f", Timeout=timeout, VpcConfig=VPC, **more),
            Topic=resource("AWS::SNS::Topic", TopicName=name, DataProtectionPolicy=DENY),
            Bucket=resource("AWS::S3::Bucket", BucketName="files", **ENCRYPTED),
            Stream=resource(
                "AWS::KinesisFirehose::DeliveryStream",
                DeliveryStreamName="s",
                ExtendedS3DestinationConfiguration=destination,
                **key,
            ),
        )

    with guarded_cluster(LEVADA_AUTH="report") as cluster:
        node = cluster.nodes[0]
        stacks, functions, sns, s3 = (client(node, name) for name in ("cloudformation", "lambda", "sns", "s3"))
        deploy(stacks, "old", resources(3))
        arn = topic(node, DataProtectionPolicy=json.dumps(DENY))
        s3.put_object(Bucket="files", Key="k", Body=b"stored")

        def reported():
            return [
                "VpcConfig" in functions.get_function_configuration(FunctionName="f"),
                "VpcConfig" in functions.list_functions()["Functions"][0],
                "DataProtectionPolicy" in sns.get_data_protection_policy(ResourceArn=arn),
                "ServerSideEncryption" in s3.head_object(Bucket="files", Key="k"),
                KEY in str(client(node, "firehose").describe_delivery_stream(DeliveryStreamName="s")),
            ]

        assert all(reported())
        levada("auth", "mode", "enforce", endpoint=node.endpoint, environment=KEYS)
        assert not any(reported())
        assert s3.get_object(Bucket="files", Key="k")["Body"].read() == b"stored"
        s3.delete_object(Bucket="files", Key="k")

        deploy(stacks, "old", resources(4))
        assert "Function: VpcConfig (this protection is not applied)" in str(events(stacks, "old"))
        with refused("ValidationError", f"KmsKeyArn {NOT_APPLIED}"):
            deploy(stacks, "old", resources(4, KmsKeyArn=KEY))
        # A replacement is a new resource.
        deploy(stacks, "old", resources(5, name="second"), expect="UPDATE_ROLLBACK_COMPLETE")
        assert functions.get_function_configuration(FunctionName="f")["Timeout"] == 4
        delete(stacks, "old")


def edited_model(service, old, new):
    text = (ROOT / f"crates/services/{service}/model.toml").read_text()
    assert old in text
    return Model(tomllib.loads(text.replace(old, new)))


@pytest.mark.parametrize(
    ("service", "old", "new", "message"),
    [
        ("sns", '{ against = "readers", reason', "{ reason", "DataProtectionPolicy seems to protect"),
        ("sns", '"KmsMasterKeyId", ', "", "the attribute KmsMasterKeyId"),
        ("sqs", '"SqsManagedSseEnabled",', "", "the attribute SqsManagedSseEnabled"),
        ("sts", "[shapes]", '[shapes]\n"AssumeRoleRequest.VpcId" = { shape = "string" }', "VpcId seems to protect"),
        ("logs", "[stored]", '[stored]\n"*.retentionInDays" = "Unused."', "is stored, so it is not applied"),
    ],
)
def test_the_ledger_fails_on_an_unclassified_protection(service, old, new, message):
    with pytest.raises(ConfigError, match=message):
        ledger.apply(edited_model(service, old, new))


def test_the_ledger_fails_on_an_ignored_resource_property():
    model = edited_model("s3", "\nVersioningConfiguration =", "\nOther =")
    with pytest.raises(ConfigError, match="ignores VersioningConfiguration"):
        protections.check_properties(model, (ROOT / "crates/services/s3/src").rglob("*.rs"))
